//! The options that a restart cannot change. An omitted option keeps its old value, and a different
//! value is rejected.
//!
//! The documentation of `Peer::restart_with` lists them.

use std::fmt::Debug;

use peer_node::api::ip;
use peer_node::diag::error::{Error, ErrorKind};

use super::resolved::ResolvedOptions;
use super::{Host, Launcher, StartOptions, peer_ip};

/// Returns the options for a restart: `new`, plus the peer's original values of the options that
/// persist across restarts.
pub(crate) fn inherit_options(
    mut new: StartOptions,
    old: &ResolvedOptions,
) -> Result<StartOptions, Error> {
    let given = old.as_written();
    let now = &mut StartOptions {
        on: old.on.clone(),
        ..old.given.clone()
    };
    now.enable_implied_options();
    inherit_program(&mut new, &given);
    require_unchanged("name", new.name.as_ref(), now.name.as_ref())?;
    require_unchanged("host", new.host.as_ref(), now.host.as_ref())?;
    require_unchanged(
        "longnames",
        new.longnames,
        now.longnames.or(Some(
            now.host.as_ref().is_some_and(|host| host.contains('.')),
        )),
    )?;
    let address = |options: &StartOptions| options.endpoint().map(|endpoint| endpoint.ip());
    if new.network.is_some() && new.endpoint() != now.endpoint() {
        return Err(changed_option_error(
            "network",
            &address(&new),
            address(now),
        ));
    }
    let is_here = |host: &Host| host.launcher == Launcher::Here && now.on.is_none();
    if let Some(host) = new
        .on
        .as_ref()
        .filter(|host| new.on != given.on && new.on != now.on && !is_here(host))
    {
        return Err(changed_option_error(
            "on",
            &host.to_string(),
            now.on.as_ref().map(Host::to_string),
        ));
    }
    // A path on another host is not relative to the origin's working directory, so leave it
    // unchanged.
    let absolute = |path| {
        now.on
            .is_none()
            .then(|| std::path::absolute(path).ok())
            .flatten()
    };
    let directory = new
        .current_dir
        .clone()
        .map(|path| absolute(path.clone()).unwrap_or(path));
    require_unchanged(
        "current_dir",
        directory.as_ref(),
        given.current_dir.as_ref(),
    )?;
    require_unchanged("user", new.user.as_ref(), now.user.as_ref())?;
    require_unchanged("clock_at", new.clock_at, now.clock_at)?;
    require_same_switches(&new, now)?;
    let mut ports = given.ports.clone();
    for (name, port) in std::mem::take(&mut new.ports.0) {
        match ports.0.iter().find(|(known, _)| *known == name) {
            Some(known) => require_unchanged("ports", Some(&(name, port)), Some(known))?,
            None => ports.0.push((name, port)),
        }
    }
    match new.env.iter().any(|(name, _)| name == ip::VARIABLE) {
        true => require_same_address(&new, now)?,
        false => new.env.extend(
            given
                .env
                .iter()
                .filter(|(name, _)| name == ip::VARIABLE)
                .cloned(),
        ),
    }
    Ok(StartOptions {
        host: given.host,
        longnames: given.longnames,
        network: given.network,
        on: given.on,
        current_dir: given.current_dir,
        own_dir: given.own_dir,
        own_tmp: given.own_tmp,
        user: given.user,
        clock: given.clock,
        clock_at: given.clock_at,
        disk: given.disk,
        fillable: given.fillable,
        incremental_syncs: given.incremental_syncs,
        ports,
        ..new
    })
}

/// Keeps the old program and the old `ready` if `new` omits them. A restart may set both
/// explicitly.
///
/// The defaults would be wrong here: the restart would run the test executable instead of the
/// server, and would not wait until the server is ready.
fn inherit_program(new: &mut StartOptions, given: &StartOptions) {
    if new.exec.is_none() && new.program.is_none() && new.erlang.is_none() {
        (new.exec, new.program, new.erlang) = (
            given.exec.clone(),
            given.program.clone(),
            given.erlang.clone(),
        );
        new.release = new.release.take().or_else(|| given.release.clone());
    }
    if new.ready.is_none() && new.erlang.is_none() {
        new.ready.clone_from(&given.ready);
    }
}

fn require_same_switches(new: &StartOptions, now: &StartOptions) -> Result<(), Error> {
    let mut implied = new.clone();
    implied.enable_implied_options();
    let switches = [
        ("fillable", implied.fillable, now.fillable),
        (
            "incremental_syncs",
            implied.incremental_syncs,
            now.incremental_syncs,
        ),
        ("disk", implied.disk, now.disk),
        ("clock", implied.clock, now.clock),
        ("own_dir", implied.own_dir, now.own_dir),
        ("own_tmp", implied.own_tmp, now.own_tmp),
    ];
    switches.into_iter().try_for_each(|(option, is_on, now)| {
        require_unchanged(
            option,
            (is_on || new.turned_off.contains(&option)).then_some(is_on),
            Some(now),
        )
    })
}

fn require_same_address(new: &StartOptions, now: &StartOptions) -> Result<(), Error> {
    if peer_ip::from_options(new)? == peer_ip::from_options(now)? {
        return Ok(());
    }
    Err(cannot_change_error(
        "env",
        ip::VARIABLE,
        "a restart cannot change the address of the peer",
    ))
}

fn require_unchanged<T: PartialEq + Debug>(
    option: &str,
    new: Option<T>,
    now: Option<T>,
) -> Result<(), Error> {
    match new {
        Some(new) if Some(&new) != now.as_ref() => Err(changed_option_error(option, &new, now)),
        _ => Ok(()),
    }
}

fn changed_option_error(option: &str, new: &dyn Debug, now: Option<impl Debug>) -> Error {
    let now = now.map_or_else(|| "none".to_owned(), |now| format!("`{now:?}`"));
    cannot_change_error(
        option,
        &format!("{new:?}"),
        &format!("a restart cannot change this option; its current value is {now}"),
    )
}

pub(crate) fn cannot_change_error(option: &str, value: &str, problem: &str) -> Error {
    Error::new(
        ErrorKind::BadOption,
        "restart",
        format!("invalid option `{option}: {value}`: {problem}"),
    )
    .hint("leave this option unchanged, or start another peer")
}
