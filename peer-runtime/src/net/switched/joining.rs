//! Attaches new processes and the origin's own connections to a network.

use std::io;
use std::net::SocketAddr;

use peer_node::api::ip;
use peer_node::diag::error::{Error, ErrorKind, Operation};
use peer_switch::network::{Network, unblocked};
use tokio::net::TcpStream;

use crate::api::options::{Connection, Endpoint, EnvValue, Exec, Launcher, StartOptions};
use crate::process::client::SpawnRequest;

const PROXIES: [&str; 6] = ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];
const OUTSIDE: &str = "add the option `network: None` to start this peer outside the network";

/// Refuses the options that a peer in a network cannot have.
pub(super) fn verify(options: &StartOptions) -> Result<(), Error> {
    let elsewhere = "a peer in a `network` must run on this machine";
    if let Some(host) = options.on.as_ref().filter(|host| host.launcher != Launcher::Here) {
        return Err(Error::option("on", host, elsewhere).hint(OUTSIDE));
    }
    for (option, command) in [("exec", &options.exec), ("program", &options.program)] {
        if let Some(launcher) = command.as_ref().and_then(Exec::launcher) {
            return Err(Error::option(option, launcher, elsewhere).hint(OUTSIDE));
        }
    }
    if options.connection != Connection::StandardIo {
        let problem = "a peer in a `network` must be controlled over standard I/O, which network faults do not affect";
        return Err(
            Error::option("connection", format!("{:?}", options.connection), problem).hint("remove this option")
        );
    }
    if options.env.iter().any(|(name, _)| name == ip::VARIABLE) {
        return Err(Error::option("env", ip::VARIABLE, "the `network` sets the address").hint("remove this variable"));
    }
    Ok(())
}

/// If the peer has a network endpoint, modifies `request` so that the process starts in that endpoint's namespaces.
pub(crate) async fn enter(options: &StartOptions, request: &mut SpawnRequest) -> Result<(), Error> {
    let Some(endpoint) = options.endpoint() else { return Ok(()) };
    let network = Network::of(endpoint.network, endpoint.ip)
        .ok_or_else(|| Error::option("network", endpoint, "its network has ended"))?;
    let name = options.name.clone();
    let namespaces = unblocked(move || network.namespaces(endpoint.host(), name)).await;
    request.namespaces = namespaces.map_err(|error| Error::new(ErrorKind::Io, Operation::Start, error.to_string()))?;
    // Remove the proxy variables, because the machine's proxy is unreachable from the network. The option `env` is
    // applied later and can set them again.
    request.env.splice(..0, PROXIES.map(|name| (name.into(), EnvValue::Remove)));
    request.env.push((ip::VARIABLE.into(), EnvValue::Set(endpoint.to_string().into())));
    Ok(())
}

/// Connects to `to` from the given endpoint, or from this machine if there is none. Call it on the I/O thread.
pub(crate) async fn connect_from(endpoint: Option<Endpoint>, to: SocketAddr) -> io::Result<TcpStream> {
    let Some(endpoint) = endpoint else { return TcpStream::connect(to).await };
    let network = Network::of(endpoint.network, endpoint.ip).ok_or(io::ErrorKind::NetworkUnreachable)?;
    network.connect(endpoint.host(), to).await
}
