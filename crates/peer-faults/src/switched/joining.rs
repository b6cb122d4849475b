//! Attaches new processes and the origin's own connections to a network.

use std::io;
use std::net::SocketAddr;

use peer_node::api::ip;
use peer_node::diag::error::{DetailedKind, Error, FailedOperation};
use peer_runtime::facade::helper_processes::SpawnRequest;
use peer_runtime::{Endpoint, EnvValue};
use peer_switch::network::{Network, run_blocking};
use tokio::net::TcpStream;

use super::proxy::PROXY_VARIABLES;

/// Modifies `request` so that the process `name` starts in the namespaces of `endpoint`.
pub(crate) async fn enter_network(
    endpoint: Endpoint,
    name: Option<String>,
    request: &mut SpawnRequest,
) -> Result<(), Error> {
    let network = Network::find(endpoint.network, endpoint.ip)
        .ok_or_else(|| Error::option("network", endpoint, "its network has ended"))?;
    let namespaces = run_blocking(move || network.namespace_paths(endpoint.host(), name)).await;
    request.namespaces = namespaces
        .map_err(|error| Error::new(DetailedKind::Io, FailedOperation::Start, error.to_string()))?;

    if request.user.is_some() {
        // The network's user namespace has only one user. Root can enter the other namespaces
        // without it.
        request.namespaces.retain(|path| !path.ends_with("ns/user"));
    }

    // Remove the proxy variables, because the machine's proxy is unreachable from the network. The
    // option `env` is applied later and can set them again.
    let removals = PROXY_VARIABLES.map(|name| (name.into(), EnvValue::Remove));
    request.env.splice(..0, removals);

    let address = EnvValue::Set(endpoint.to_string().into());
    request.env.push((ip::VARIABLE.into(), address));
    Ok(())
}

/// Connects to `to` from `endpoint`. Call it on the I/O thread.
pub(crate) async fn connect_from(endpoint: Endpoint, to: SocketAddr) -> io::Result<TcpStream> {
    let network =
        Network::find(endpoint.network, endpoint.ip).ok_or(io::ErrorKind::NetworkUnreachable)?;
    network.connect(endpoint.host(), to).await
}
