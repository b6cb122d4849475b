//! Without the feature `erlang`, no peer is an Erlang node or joins a cluster.

use std::io;
use std::os::fd::OwnedFd;

use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::Error;
use tokio::task::JoinHandle;

use crate::calls::connection::ConnectionContext;
use crate::link::tcp::Listener;
use crate::options::Erlang;
use crate::options::resolved::Resolved;
use crate::process::client::SpawnRequest;
use crate::state::erlang_peer::ErlangPeer;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;

pub(crate) fn verify(_: &str, _: &Resolved) -> Result<(), Error> {
    Ok(())
}

pub(crate) async fn prepare(
    _: &LaunchSpec,
    _: Option<&Listener>,
    _: &mut SpawnRequest,
) -> Result<ErlangPeer, Error> {
    Ok(ErlangPeer)
}

pub(crate) fn attach(
    _: ConnectionContext,
    _: OwnedFd,
    _: Option<OwnedFd>,
    _: Option<OwnedFd>,
    _: Option<Listener>,
    _: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn attach_tunnel(_: ConnectionContext, _: &mut Vec<JoinHandle<()>>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn places(_: &Incarnation, _: Deadline) -> Vec<(String, String)> {
    Vec::new()
}

pub(crate) fn request(erlang: &Erlang, _: &Resolved) -> Result<SpawnRequest, Error> {
    match *erlang {}
}
