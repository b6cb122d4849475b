//! Without the feature `erlang`, no peer is an Erlang node or joins a cluster.

use std::io;
use std::os::fd::OwnedFd;

use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::Error;
use tokio::task::JoinHandle;

use crate::api::options::StartOptions;
use crate::origin::connection::ConnectionContext;
use crate::origin::erlang_peer::ErlangPeer;
use crate::origin::handle::LaunchSpec;
use crate::origin::incarnation::Incarnation;
use crate::process::client::SpawnRequest;
use crate::protocol::link::tcp::Listener;

pub(super) fn verify(_: &str, _: &StartOptions) -> Result<(), Error> {
    Ok(())
}

pub(super) async fn prepare(_: &LaunchSpec, _: Option<&Listener>, _: &mut SpawnRequest) -> Result<ErlangPeer, Error> {
    Ok(ErlangPeer)
}

pub(super) fn attach(
    _: ConnectionContext,
    _: OwnedFd,
    _: Option<OwnedFd>,
    _: Option<OwnedFd>,
    _: Option<Listener>,
    _: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(super) fn attach_tunnel(_: ConnectionContext, _: &mut Vec<JoinHandle<()>>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(super) fn places(_: &Incarnation, _: Deadline) -> Vec<(String, String)> {
    Vec::new()
}
