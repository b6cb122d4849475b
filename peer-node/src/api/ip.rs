//! The IP address at which a test and other nodes reach a peer.

use std::net::{IpAddr, Ipv4Addr};

use peer_base::util::setting;

/// The environment variable that holds the IP address of a process. The origin sets it for peers on
/// other hosts.
///
/// Unlike a field of the boot specification, a variable also reaches programs, and servers built
/// from older releases.
pub const VARIABLE: &str = "PEER_IP";

pub const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

pub fn parse(text: &str) -> Result<IpAddr, setting::Expected> {
    text.trim()
        .parse()
        .map_err(|_| setting::Expected::IpAddress)
}

pub fn of_variable() -> Result<Option<IpAddr>, setting::InvalidVariable> {
    setting::variable(VARIABLE, parse)
}

/// The address in `PEER_IP`, if it is set and valid. An invalid value is reported when a peer
/// starts.
pub(crate) fn chosen() -> Option<IpAddr> {
    of_variable().ok()?
}

/// The address of this process.
pub fn own() -> IpAddr {
    chosen().unwrap_or(LOOPBACK)
}
