//! The IP address of a peer, as its origin sees it.

use std::net::IpAddr;

use peer_node::api::ip::{LOOPBACK, VARIABLE, parse};
use peer_node::diag::error::Error;

use super::{EnvValue, StartOptions};

/// How the origin sees the network of another host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostAddress {
    pub(crate) ip: IpAddr,
    /// Whether the host has its own loopback interface, so that 127.0.0.1 on the host does not
    /// reach the origin.
    pub(crate) has_own_loopback: bool,
}

/// Returns the peer's IP address if its options determine it. That is the case if the option `env`
/// sets or removes `PEER_IP`, or if the peer is in a test network. An empty or removed variable
/// means the loopback address.
pub(crate) fn from_options(options: &StartOptions) -> Result<Option<IpAddr>, Error> {
    // Of several entries for one variable, the last one takes effect.
    let Some((_, value)) = options.env.iter().rfind(|(name, _)| name == VARIABLE) else {
        return Ok(options.endpoint().map(|endpoint| endpoint.ip()));
    };
    let text = match value {
        EnvValue::Set(text) if !text.is_empty() => text,
        EnvValue::Set(_) | EnvValue::Remove => return Ok(Some(LOOPBACK)),
    };

    match parse(&text.to_string_lossy()) {
        Ok(ip) => Ok(Some(ip)),
        Err(expected) => Err(Error::bad_option(format!(
            "{VARIABLE} in the option `env` is {text:?}; set it to {expected}"
        ))),
    }
}
