//! Preparations before spawning an Erlang node, or a Rust node that joins an Erlang cluster.

use std::path::{Path, PathBuf};

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use peer_node::distribution::LocalNodeHandle;

use super::command::{self, OriginFlag, StartFlags};
use super::distribution::{self, NameType};
use super::final_request;
use super::setup::{self, ErlangNodeSetup};
use crate::link::tcp::ControlListener;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Connection, Erlang};
use crate::process::client::SpawnRequest;
use crate::state::erlang_peer::{DistControlEnd, ErlangPeer};
use crate::state::handle::LaunchSpec;

/// Whether the options ask for a distributed node, other than by naming its cluster.
fn is_distributed(options: &ResolvedOptions) -> bool {
    let erlang = options.erlang.as_ref();
    options.connection == Connection::Distribution
        || erlang.is_some_and(|erlang| erlang.cookie.is_some() || erlang.is_distributed)
}

/// Returns the node of this process whose cluster the user has asked the peer to join.
fn given_cluster(options: &ResolvedOptions) -> Option<&LocalNodeHandle> {
    options.erlang.as_ref()?.cluster.as_ref()
}

/// Whether the peer is in any Erlang cluster.
pub(super) fn joins_cluster(options: &ResolvedOptions) -> bool {
    is_distributed(options) || given_cluster(options).is_some()
}

/// Refuses a node that cannot join the cluster that its options ask for.
pub(crate) fn verify(name: &str, options: &ResolvedOptions) -> Result<(), Error> {
    if !joins_cluster(options) {
        return Ok(());
    }

    let is_in_network = options.endpoint().is_some();
    if is_in_network {
        let problem =
            "a peer in a `network` cannot join the Erlang cluster of the process that starts it";
        let hint =
            "start `erl -sname NAME` with the option `program`, or add the option `network: None`";
        return Err(Error::bad_option(problem.to_owned()).hint(hint));
    }

    let is_allowed = |char: char| char.is_ascii_alphanumeric() || matches!(char, '_' | '-');
    if !name.chars().all(is_allowed) {
        let problem =
            "in an Erlang cluster, a name may contain only the characters a-z, A-Z, 0-9, _ and -";
        return Err(Error::option("name", name, problem));
    }
    Ok(())
}

/// Determines which cluster the node joins. For an Erlang node, also completes the command line in
/// `request`.
pub(crate) async fn prepare(
    launch_spec: &LaunchSpec,
    listener: Option<&ControlListener>,
    request: &mut SpawnRequest,
) -> Result<ErlangPeer, Error> {
    let options = &launch_spec.options;
    let cluster = choose_cluster(options).await?;
    // If the control connection is Erlang distribution, the node needs an Erlang process in the
    // origin to which it can send its messages.
    let control = match &cluster {
        Some(local_node) if options.connection == Connection::Distribution => {
            Some(DistControlEnd {
                local_node: local_node.clone(),
                process: local_node.create_process(),
            })
        }
        _ => None,
    };

    let Some(erlang) = &options.erlang else {
        if let Some(local_node) = &cluster {
            setup::prepare_listen_address(options, local_node)
                .await
                .map_err(|problem| Error::bad_option(problem.to_string()))?;
        }
        // The peer is no Erlang node, so its command line is complete.
        return Ok(ErlangPeer {
            control: Mutex::new(control),
            ..ErlangPeer::default()
        });
    };
    let is_remote = command::launcher(options).is_some();
    if is_remote {
        return prepare_on_other_machine(launch_spec, erlang, request).await;
    }

    let origin = match &control {
        Some(DistControlEnd { process, .. }) => {
            let encoded_pid = distribution::origin_flag_value(process.pid());
            Some(OriginFlag::Process(encoded_pid))
        }
        None => listener.map(|listener| OriginFlag::Tcp(listener.addresses.clone())),
    };
    let mut peer = prepare_on_this_machine(launch_spec, erlang, cluster, origin, request).await?;
    peer.control = Mutex::new(control);
    Ok(peer)
}

/// Returns the node of this process whose cluster the peer joins, and starts it if necessary.
/// Returns `None` if the peer joins no cluster of this process.
async fn choose_cluster(options: &ResolvedOptions) -> Result<Option<LocalNodeHandle>, Error> {
    if let Some(local_node) = given_cluster(options) {
        return Ok(Some(local_node.clone()));
    }
    let is_remote = command::launcher(options).is_some();
    if is_remote || !is_distributed(options) {
        return Ok(None);
    }

    let erlang = options.erlang.as_ref();
    let cookie = erlang.and_then(|erlang| erlang.cookie.as_deref());
    let name_type = if setup::has_long_name(options) == Some(true) {
        NameType::Long
    } else {
        NameType::Short
    };
    distribution::origin_node(cookie, name_type).await.map(Some)
}

/// Completes the command line in `request` for a node that a program such as `ssh` starts. That
/// node cannot read local files, so it gets at most a name.
async fn prepare_on_other_machine(
    launch_spec: &LaunchSpec,
    erlang: &Erlang,
    request: &mut SpawnRequest,
) -> Result<ErlangPeer, Error> {
    let options = &launch_spec.options;
    let mut start_flags = StartFlags::default();
    if is_distributed(options) {
        start_flags.name = Some(setup::remote_node_name(&launch_spec.name, options));
    }

    *request = final_request::build(launch_spec, &start_flags, request).await?;
    Ok(ErlangPeer {
        is_none_nil: erlang.is_none_nil,
        ..ErlangPeer::default()
    })
}

/// Writes the files that an Erlang node needs, and completes its command line in `request`.
async fn prepare_on_this_machine(
    launch_spec: &LaunchSpec,
    erlang: &Erlang,
    cluster: Option<LocalNodeHandle>,
    origin: Option<OriginFlag>,
    request: &mut SpawnRequest,
) -> Result<ErlangPeer, Error> {
    let directory = launch_spec.owner.make_dir(&launch_spec.id.name)?;
    let crash_dump_path = unused_crash_dump_path(&directory);
    let mut setup = ErlangNodeSetup {
        name: &launch_spec.name,
        options: &launch_spec.options,
        directory: &directory,
        base: request,
        start_flags: StartFlags {
            crash_dump: Some(crash_dump_path.clone()),
            origin,
            ..StartFlags::default()
        },
    };

    let invalid_option = |problem| Error::option("erlang", erlang, problem);
    let boot_applications = setup.add_code(erlang).await.map_err(invalid_option)?;
    if let Some(cluster) = &cluster {
        setup.join_cluster(cluster).await.map_err(invalid_option)?;
    }

    *request = final_request::build(launch_spec, &setup.start_flags, request).await?;
    if let Some(cluster) = &cluster {
        setup::check_cookie(&request.args, &launch_spec.options, cluster)
            .map_err(invalid_option)?;
    }

    Ok(ErlangPeer {
        crash_dump_path: Some(crash_dump_path),
        boot_applications,
        is_none_nil: erlang.is_none_nil,
        ..ErlangPeer::default()
    })
}

/// Chooses an unused file name, so that the crash dump of an earlier process is not overwritten.
fn unused_crash_dump_path(directory: &Path) -> PathBuf {
    (1..)
        .map(|number| directory.join(format!("erl_crash.{number}.dump")))
        .find(|path| !path.exists())
        .unwrap_or_default()
}
