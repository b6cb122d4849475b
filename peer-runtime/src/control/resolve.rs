//! Validates the user's options, and derives the launch specification of a peer from them. This
//! module never affects a running peer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::text::secrets;
use peer_base::util::name::{self, NameReservation};
use peer_node::diag::error::{Error, ErrorKind, FailedOperation};

use super::peer_dirs;
use crate::erlang;
use crate::faults::provider;
use crate::hosts::location::HostLocation;
use crate::hosts::placement;
use crate::options::peer_kind::PeerKind;
use crate::options::resolved::ResolvedOptions;
use crate::options::{EnvValue, Exec, StartOptions, restart};
use crate::process::client::SpawnRequest;
use crate::process::{launch, release};
use crate::state::handle::{LaunchSpec, OwningScope, ScopeMembership};
use crate::state::{nickname, own_files};
use crate::verdicts::owner::PeerEvent;

/// Builds the launch specification for the first start of a peer. `given` holds the options as the
/// user wrote them. `options` holds the same options plus the peer's endpoint in the test network.
pub(crate) async fn for_first_start(
    given: StartOptions,
    mut options: StartOptions,
    owner: Arc<dyn OwningScope>,
    ScopeMembership {
        linked,
        label,
        loan,
    }: ScopeMembership,
) -> Result<LaunchSpec, Error> {
    static SERIAL: AtomicU64 = AtomicU64::new(1);
    options.enable_implied_options();
    placement::assign_host(&mut options)?;
    let (has_disk, has_clock) = (options.disk, options.clock);
    let (name, mut options) = validate_options(given, options, linked).await?;
    options.serial = SERIAL.fetch_add(1, Ordering::Relaxed);
    let location = HostLocation::from_options(&options);
    let id = owner.names().get_or_assign(&name, location.as_ref(), label);
    let program = || {
        nickname::program_name(&options.given)
            .filter(|_| name::chosen_part(&name).is_none())
            .map(Arc::from)
    };
    if let Some(label) = id.label.clone().or_else(program) {
        owner.on_event(&id.name, PeerEvent::Labelled(&label));
    }
    if options.account.is_some() {
        // The directory must not move while another peer runs in it.
        let reserved = location
            .as_ref()
            .map_or_else(|| name.clone(), |location| location.qualify(&name));
        let _reservation =
            NameReservation::take(&reserved).map_err(|_| name_in_use_error(&name))?;
        peer_dirs::move_to_scope_temp_dir(&id.name, owner.owned_resources()).await?;
    }
    options.tmp_dir = if options.given.own_tmp {
        Some(peer_dirs::create_own_tmp(owner.owned_resources()).await?)
    } else {
        None
    };
    if options.own_dir && options.on.is_none() {
        options.current_dir = Some(owner.make_dir(&id.name)?);
    }
    let request = build_spawn_request(&options)?;
    Ok(LaunchSpec {
        disk: has_disk
            .then(|| provider::create_disk(&id, &options, owner.clone()))
            .transpose()?,
        clock: has_clock
            .then(|| provider::create_clock(&id, &options, owner.clone()))
            .transpose()?,
        name: name.into(),
        id,
        location,
        kind: PeerKind::from_options(&options.given),
        options: Arc::new(options),
        command_line: launch::command_line(&request).into(),
        request: Arc::new(request),
        // Remember the origin's working directory for restarts. If it cannot be read, a restart
        // uses whichever directory is current then.
        origin_dir: std::env::current_dir().ok().map(Into::into),
        owner,
        linked,
        loan,
        copied_files: Arc::default(),
        journal: Arc::default(),
        allowances: Default::default(),
    })
}

/// Builds the launch specification for a restart with changed options. `old` is the peer's previous
/// specification.
pub(crate) async fn for_restart(
    given: StartOptions,
    old: &LaunchSpec,
) -> Result<LaunchSpec, Error> {
    let given = restart::inherit_options(given, &old.options)?;
    check_same_prefix_host(&given, &old.options.given)?;
    let (name, on, network) = (
        Some(old.name.to_string()),
        old.options.on.clone(),
        old.options.given.network,
    );
    let mut options = StartOptions {
        name,
        on,
        network,
        ..given.clone()
    };
    options.enable_implied_options();
    if options.endpoint().is_some() {
        old.owner.assign_endpoint(&mut options, None)?;
    }
    let (_, mut options) = validate_options(given, options, old.linked).await?;
    options.serial = old.options.serial;
    options.current_dir.clone_from(&old.options.current_dir);
    options.tmp_dir.clone_from(&old.options.tmp_dir);
    let request = build_spawn_request(&options)?;
    Ok(LaunchSpec {
        kind: PeerKind::from_options(&options.given),
        options: Arc::new(options),
        command_line: launch::command_line(&request).into(),
        request: Arc::new(request),
        ..old.clone()
    })
}

/// Rejects invalid options. Returns the peer's name and its resolved options.
async fn validate_options(
    given: StartOptions,
    options: StartOptions,
    linked: bool,
) -> Result<(String, ResolvedOptions), Error> {
    add_secrets(&options);
    options.verify()?;
    if let Some(crashes) = options.crashes.filter(|_| !linked) {
        return Err(Error::option(
            "crashes",
            format!("{crashes:?}"),
            "the peer is not linked to a test",
        )
        .hint("start it with `ct_peer!`"));
    }
    let name = match (&options.name, &options.host) {
        (Some(name), _) => name.clone(),
        (None, Some(_)) => name::own_short_name(),
        (None, None) => name::random_name(None),
    };
    let mut options = ResolvedOptions::new(given, options.name(&name))?;
    release::build(&mut options).await?;
    erlang::verify(&name, &options)?;
    own_files::list(&options)?;
    Ok((name, options))
}

/// Has the passwords in `options` masked, before an error or the peer can print them.
fn add_secrets(options: &StartOptions) {
    for command in options.exec.iter().chain(&options.program) {
        secrets::add_from_arguments(&command.args);
    }
    secrets::add_from_arguments(&options.args);
    for (name, value) in &options.env {
        if let EnvValue::Set(value) = value {
            secrets::add_from_variable(name, value);
        }
    }
}

pub(super) fn name_in_use_error(name: &str) -> Error {
    let what = format!("invalid option `name: \"{name}\"`: another node has this name already");
    Error::new(ErrorKind::NameInUse, FailedOperation::Start, what)
        .hint("stop it first, or use `random_name` or `ct_peer_name!`")
}

fn build_spawn_request(options: &ResolvedOptions) -> Result<SpawnRequest, Error> {
    let request = options.erlang.as_ref().map_or_else(
        || launch::peer_request(options),
        |erlang| erlang::base_spawn_request(erlang, options),
    )?;
    // `post_process_args` may have added a password.
    secrets::add_from_arguments(&request.args);
    Ok(request)
}

/// Checks that the `exec` prefix still leads to the same host, as far as its arguments show. Other
/// parts of the prefix, such as the container image, may change.
fn check_same_prefix_host(new: &StartOptions, now: &StartOptions) -> Result<(), Error> {
    let host = |options: &StartOptions| {
        options
            .exec
            .as_ref()
            .and_then(HostLocation::from_exec_prefix)
            .map(|host| host.to_string())
    };
    let (new_host, old_host) = (host(new), host(now));
    if new_host == old_host {
        return Ok(());
    }
    let value = new
        .exec
        .as_ref()
        .map_or_else(|| "None".to_owned(), Exec::to_string);
    let old_host = old_host.map_or_else(
        || "without such a prefix".to_owned(),
        |host| format!("behind `{host}`"),
    );
    Err(restart::cannot_change_error(
        "exec",
        &value,
        &format!("a restart cannot change the host, and the peer runs {old_host}"),
    ))
}
