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

pub fn parse(text: &str) -> Result<IpAddr, setting::ExpectedSetting> {
    text.trim()
        .parse()
        .map_err(|_| setting::ExpectedSetting::IpAddress)
}

pub fn from_env() -> Result<Option<IpAddr>, setting::InvalidVariable> {
    setting::parse_variable(VARIABLE, parse)
}

/// The address in `PEER_IP`, if it is set and valid. An invalid value is reported when a peer
/// starts.
pub(crate) fn configured() -> Option<IpAddr> {
    from_env().ok()?
}

/// The address of this process.
pub fn own() -> IpAddr {
    configured().unwrap_or(LOOPBACK)
}
