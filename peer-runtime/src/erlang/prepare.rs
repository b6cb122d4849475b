//! Preparations before spawning an Erlang node, or a Rust node that joins an Erlang cluster.

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;

use super::command::{self, OriginFlag, StartFlags};
use super::{distribution, setup};
use crate::link::tcp::ControlListener;
use crate::options::Connection;
use crate::options::resolved::ResolvedOptions;
use crate::process::client::SpawnRequest;
use crate::state::erlang_peer::ErlangPeer;
use crate::state::handle::LaunchSpec;

fn is_distributed(options: &ResolvedOptions) -> bool {
    options.connection == Connection::Distribution
        || options
            .erlang
            .as_ref()
            .is_some_and(|erlang| erlang.cookie.is_some() || erlang.is_distributed)
}

/// Refuses a node that cannot join the cluster that its options ask for.
pub(crate) fn verify(name: &str, options: &ResolvedOptions) -> Result<(), Error> {
    if !is_distributed(options)
        && options
            .erlang
            .as_ref()
            .is_none_or(|erlang| erlang.cluster.is_none())
    {
        return Ok(());
    }
    if options.endpoint().is_some() {
        return Err(Error::bad_option(
            "a peer in a `network` cannot join the Erlang cluster of the process that starts it"
                .to_owned(),
        )
        .hint(
            "start `erl -sname NAME` with the option `program`, or add the option `network: None`",
        ));
    }
    if !name
        .chars()
        .all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '-'))
    {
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
    let LaunchSpec {
        name, id, options, ..
    } = launch_spec;
    let is_control = options.connection == Connection::Distribution;
    let erlang = options.erlang.as_ref();
    let is_here = command::launcher(options).is_none();
    let cookie = erlang.and_then(|erlang| erlang.cookie.as_deref());
    let is_distributed = is_distributed(options);
    let is_long = erlang.is_some() && setup::has_long_name(options) == Some(true);
    let member = match erlang.and_then(|erlang| erlang.cluster.clone()) {
        None if is_distributed && is_here => {
            Some(distribution::origin_node(cookie, is_long).await?)
        }
        member => member,
    };
    let control = member
        .as_ref()
        .filter(|_| is_control)
        .map(|member| (member.clone(), member.create_process()));
    let Some(erlang) = erlang else {
        return Ok(ErlangPeer {
            control: Mutex::new(control),
            ..ErlangPeer::default()
        });
    };
    let is_none_nil = erlang.is_none_nil;
    if !is_here {
        let name = is_distributed.then(|| setup::remote_node_name(name, options));
        *request = StartFlags {
            name,
            ..StartFlags::default()
        }
        .spawn_request(request);
        return Ok(ErlangPeer {
            is_none_nil,
            ..ErlangPeer::default()
        });
    }
    let directory = launch_spec.owner.make_dir(&id.name)?;
    // Choose an unused file name, so that the crash dump of an earlier process is not overwritten.
    let dumps = (1..).map(|number| directory.join(format!("erl_crash.{number}.dump")));
    let dump = dumps
        .into_iter()
        .find(|dump| !dump.exists())
        .unwrap_or_default();
    let origin = match &control {
        Some((_, process)) => Some(OriginFlag::Process(distribution::origin_flag_value(
            process.pid(),
        ))),
        None => listener.map(|listener| OriginFlag::Tcp(listener.addresses.clone())),
    };
    let start = StartFlags {
        crash_dump: Some(dump.clone()),
        origin,
        ..StartFlags::default()
    };
    let invalid = |problem| Error::option("erlang", erlang, problem);
    let mut setup = setup::ErlangNodeSetup {
        name,
        options,
        directory: &directory,
        base: request,
        start_flags: start,
    };
    let booted = setup.add_code(erlang).await.map_err(invalid)?;
    if let Some(member) = member {
        setup.join_cluster(&member).await.map_err(invalid)?;
    }
    *request = setup.start_flags.spawn_request(request);
    Ok(ErlangPeer {
        crash_dump_path: Some(dump),
        boot_applications: booted,
        is_none_nil,
        control: Mutex::new(control),
        ..ErlangPeer::default()
    })
}
