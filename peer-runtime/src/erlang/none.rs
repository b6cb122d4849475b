//! Without the feature `erlang`, no peer is an Erlang node or joins a cluster.
//!
//! The functions here only let their callers compile without the feature.

use std::io;

use peer_base::os::byte_stream::ByteStream;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::Error;
use peer_node::protocol::wire::message::WaitingFunction;
use tokio::task::JoinHandle;

use crate::calls::connection::ConnectionContext;
use crate::link::tcp::ControlListener;
use crate::options::Erlang;
use crate::options::resolved::ResolvedOptions;
use crate::process::client::SpawnRequest;
use crate::state::erlang_peer::ErlangPeer;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;
use crate::verdicts::pending_warning::WarningMessage;

pub(crate) fn option_warnings(_: &str, _: &ResolvedOptions) -> Vec<WarningMessage> {
    Vec::new()
}

pub(crate) fn verify(_: &str, _: &ResolvedOptions) -> Result<(), Error> {
    Ok(())
}

pub(crate) async fn prepare(
    _: &LaunchSpec,
    _: Option<&ControlListener>,
    _: &mut SpawnRequest,
) -> Result<ErlangPeer, Error> {
    Ok(ErlangPeer)
}

pub(crate) fn attach(
    _: ConnectionContext,
    _: ByteStream,
    _: Option<ByteStream>,
    _: Option<ByteStream>,
    _: Option<ControlListener>,
    _: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn attach_tunnel(_: ConnectionContext, _: &mut Vec<JoinHandle<()>>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn blocked_call_stacks(_: &Incarnation, _: Deadline) -> Vec<WaitingFunction> {
    Vec::new()
}

pub(crate) fn base_spawn_request(
    erlang: &Erlang,
    _: &ResolvedOptions,
) -> Result<SpawnRequest, Error> {
    // Without the feature, `Erlang` has no values, so this is never called.
    match *erlang {}
}
