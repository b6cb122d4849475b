//! The IP address at which a test and other nodes reach a peer.

use std::net::{IpAddr, Ipv4Addr};

use crate::api::options::{EnvValue, StartOptions};
use crate::util::setting;

/// The environment variable that holds the IP address of a process. The origin sets it for peers on other hosts.
pub(crate) const VARIABLE: &str = "PEER_IP";

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// How the origin sees the network of another host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostAddress {
    pub(crate) ip: IpAddr,
    /// Whether the host has its own loopback interface, so that 127.0.0.1 on the host does not reach the origin.
    pub(crate) has_own_loopback: bool,
}

fn parse(text: &str) -> Result<IpAddr, String> {
    text.trim().parse().map_err(|_| "an IP address such as 10.0.0.7".to_owned())
}

pub(crate) fn of_variable() -> Result<Option<IpAddr>, String> {
    setting::variable(VARIABLE, parse)
}

/// The address in `PEER_IP`, if it is set and valid. An invalid value is reported when a peer starts.
pub(crate) fn chosen() -> Option<IpAddr> {
    of_variable().ok()?
}

/// The address of this process.
pub(crate) fn own() -> IpAddr {
    chosen().unwrap_or(LOOPBACK)
}

/// The IP address of a peer whose option `env` changes `PEER_IP`, or that is in a test network. `None` for other peers.
pub(crate) fn of_peer(options: &StartOptions) -> Result<Option<IpAddr>, String> {
    let value = options.env.iter().rev().find(|(name, _)| name == VARIABLE).map(|(_, value)| match value {
        EnvValue::Set(text) if !text.is_empty() => parse(&text.to_string_lossy())
            .map_err(|valid| format!("{VARIABLE} in the option `env` is {text:?}; set it to {valid}")),
        _ => Ok(LOOPBACK),
    });
    value.or_else(|| Some(Ok(options.endpoint()?.ip()))).transpose()
}
