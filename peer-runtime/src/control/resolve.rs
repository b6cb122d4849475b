//! Validates the user's options, and derives the launch specification of a peer from them. This
//! module never affects a running peer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::diag::node_id::NodeId;
use peer_base::text::{own_name, secrets, unique_name};
use peer_base::util::name::NameReservation;
use peer_node::diag::error::{DetailedKind, Error, FailedOperation};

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
use crate::state::handle::{self, LaunchSpec, OwningScope, ScopeMembership};
use crate::state::own_files;
use crate::verdicts::owner::PeerEvent;

/// Builds the launch specification for the first start of a peer. `given` holds the options as the
/// user wrote them. `options` holds the same options plus the peer's endpoint in the test network.
pub(crate) async fn for_first_start(
    given: StartOptions,
    mut options: StartOptions,
    owner: Arc<dyn OwningScope>,
    membership: ScopeMembership,
) -> Result<LaunchSpec, Error> {
    static NEXT_SERIAL: AtomicU64 = AtomicU64::new(1);
    let ScopeMembership {
        linked,
        label,
        pool_thread,
    } = membership;

    options.enable_implied_options();
    placement::assign_host(&mut options)?;
    let has_disk = options.disk;
    let has_clock = options.clock;
    let (name, mut options) = validate_and_resolve(given, options, linked).await?;
    options.serial = NEXT_SERIAL.fetch_add(1, Ordering::Relaxed);

    let location = HostLocation::from_options(&options);
    let id = owner.names().get_or_assign(&name, location.as_ref(), label);
    // Any other peer gets its label once it has a process. Until then no report lists it, so a
    // label would hide its name.
    if let Some(label) = &id.label {
        let nickname = label;
        owner.on_event(&id.name, PeerEvent::Named { id: &id, nickname });
    }

    prepare_directories(&mut options, &*owner, &name, &id, location.as_ref()).await?;

    let request = build_spawn_request(&options)?;
    let disk = if has_disk {
        Some(provider::create_disk(&id, &options, owner.clone())?)
    } else {
        None
    };
    let clock = if has_clock {
        Some(provider::create_clock(&id, &options, owner.clone())?)
    } else {
        None
    };

    Ok(LaunchSpec {
        disk,
        clock,
        name: name.into(),
        id,
        location,
        kind: PeerKind::from_options(&options.given),
        options: Arc::new(options),
        command_line: launch::command_line(&request).into(),
        spawned_command_line: Arc::default(),
        request: Arc::new(request),
        // Remember the origin's working directory for restarts. If it cannot be read, a restart
        // uses whichever directory is current then.
        origin_dir: std::env::current_dir().ok().map(Into::into),
        owner,
        linked,
        pool_thread,
        copied_files: Arc::default(),
        journal: Arc::default(),
        allowances: Default::default(),
    })
}

/// Creates the directories that the options `user`, `own_tmp` and `own_dir` need, and stores their
/// paths in `options`.
async fn prepare_directories(
    options: &mut ResolvedOptions,
    owner: &dyn OwningScope,
    name: &str,
    id: &NodeId,
    location: Option<&HostLocation>,
) -> Result<(), Error> {
    let runs_as_other_user = options.account.is_some();
    if runs_as_other_user {
        // The directory must not move while another peer runs in it.
        let reserved_name = handle::reserved_name(name, location);
        let _reservation =
            NameReservation::take(&reserved_name).map_err(|_| name_in_use_error(name))?;
        peer_dirs::move_to_scope_temp_dir(&id.name, owner.owned_resources()).await?;
    }

    options.tmp_dir = if options.given.own_tmp {
        Some(peer_dirs::create_own_tmp(owner.owned_resources()).await?)
    } else {
        None
    };

    let is_on_this_machine = options.on.is_none();
    if options.own_dir && is_on_this_machine {
        options.current_dir = Some(owner.make_dir(&id.name)?);
    }
    Ok(())
}

/// Builds the launch specification for a restart with changed options. `old` is the peer's previous
/// specification.
pub(crate) async fn for_restart(
    given: StartOptions,
    old: &LaunchSpec,
) -> Result<LaunchSpec, Error> {
    let given = restart::inherit_options(given, &old.options)?;
    check_same_prefix_host(&given, &old.options.given)?;

    // The peer keeps the name, the host and the endpoint that its first start has assigned.
    let mut options = StartOptions {
        name: Some(old.name.to_string()),
        on: old.options.on.clone(),
        network: old.options.given.network,
        ..given.clone()
    };
    options.enable_implied_options();
    let is_in_network = options.endpoint().is_some();
    if is_in_network {
        old.owner.assign_endpoint(&mut options, None)?;
    }

    let (_same_name, mut options) = validate_and_resolve(given, options, old.linked).await?;
    options.serial = old.options.serial;
    options.current_dir.clone_from(&old.options.current_dir);
    options.tmp_dir.clone_from(&old.options.tmp_dir);

    let request = build_spawn_request(&options)?;
    Ok(LaunchSpec {
        kind: PeerKind::from_options(&options.given),
        options: Arc::new(options),
        command_line: launch::command_line(&request).into(),
        spawned_command_line: Arc::default(),
        request: Arc::new(request),
        ..old.clone()
    })
}

/// Rejects invalid options. Returns the peer's name and its resolved options. `given` holds the
/// options as the user wrote them, and `options` also has what was assigned to the peer. If the
/// option `release` is set, this builds that release.
async fn validate_and_resolve(
    given: StartOptions,
    options: StartOptions,
    linked: bool,
) -> Result<(String, ResolvedOptions), Error> {
    add_secrets(&options);
    options.verify()?;
    if let Some(crashes) = options.crashes
        && !linked
    {
        return Err(Error::option(
            "crashes",
            format!("{crashes:?}"),
            "the peer is not linked to a test",
        )
        .hint("start it with `ct_peer!`"));
    }

    let name = match (&options.name, &options.host) {
        (Some(name), _) => name.clone(),
        // A peer that has only the option `host` takes the name of its origin.
        (None, Some(_)) => own_name::own_short_name(),
        (None, None) => unique_name::random_name(None),
    };
    let mut options = ResolvedOptions::new(given, options.name(&name))?;

    release::build(&mut options).await?;
    erlang::verify(&name, &options)?;
    // List the files only to reject an invalid option `files` before anything is started.
    own_files::list(&options)?;
    Ok((name, options))
}

/// Registers the passwords in `options` for masking, before an error or the peer can print them.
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
    let message = format!("invalid option `name: \"{name}\"`: another node has this name already");
    Error::new(DetailedKind::NameInUse, FailedOperation::Start, message)
        .hint("stop it first, or use `random_name` or `ct_peer_name!`")
}

fn build_spawn_request(options: &ResolvedOptions) -> Result<SpawnRequest, Error> {
    let request = match &options.erlang {
        Some(erlang) => erlang::base_spawn_request(erlang, options)?,
        None => launch::peer_request(options)?,
    };
    // `post_process_args` may have added a password.
    secrets::add_from_arguments(&request.args);
    Ok(request)
}

/// Checks that the `exec` prefix still leads to the same host, as far as its arguments show. Other
/// parts of the prefix, such as the container image, may change.
fn check_same_prefix_host(new: &StartOptions, old: &StartOptions) -> Result<(), Error> {
    let old_host = prefix_host(old);
    if prefix_host(new) == old_host {
        return Ok(());
    }

    let value = new
        .exec
        .as_ref()
        .map_or_else(|| "None".to_owned(), Exec::to_string);
    let old_place = match old_host {
        Some(host) => format!("behind `{host}`"),
        None => "without such a prefix".to_owned(),
    };
    let problem = format!("a restart cannot change the host, and the peer runs {old_place}");
    Err(restart::cannot_change_error("exec", &value, &problem))
}

fn prefix_host(options: &StartOptions) -> Option<String> {
    let exec = options.exec.as_ref()?;
    HostLocation::from_exec_prefix(exec).map(|host| host.to_string())
}
