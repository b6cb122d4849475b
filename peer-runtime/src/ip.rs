//! The IP address at which a test and other nodes reach a peer.

use std::net::{IpAddr, Ipv4Addr};

use crate::options::{EnvValue, StartOptions};
use crate::setting;

/// The variable with the address of a process. The origin sets it for the peers on other hosts.
pub(crate) const VARIABLE: &str = "PEER_IP";

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// How the origin sees the network of another host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostAddress {
    pub(crate) ip: IpAddr,
    /// Whether 127.0.0.1 there is not that of the origin.
    pub(crate) has_own_loopback: bool,
}

fn parse(text: &str) -> Result<IpAddr, String> {
    text.trim().parse().map_err(|_| "an IP address such as 10.0.0.7".to_owned())
}

pub(crate) fn of_variable() -> Result<Option<IpAddr>, String> {
    setting::variable(VARIABLE, parse)
}

/// The address in the variable. The start of a peer refuses an invalid one.
pub(crate) fn chosen() -> Option<IpAddr> {
    of_variable().ok()?
}

/// The address of this process.
pub(crate) fn own() -> IpAddr {
    chosen().unwrap_or(LOOPBACK)
}

/// The address of a peer whose option `env` changes the variable.
pub(crate) fn of_peer(options: &StartOptions) -> Result<Option<IpAddr>, String> {
    let value = options.env.iter().rev().find(|(name, _)| name == VARIABLE).map(|(_, value)| match value {
        EnvValue::Set(text) if !text.is_empty() => parse(&text.to_string_lossy())
            .map_err(|valid| format!("{VARIABLE} in the option `env` is {text:?}; set it to {valid}")),
        _ => Ok(LOOPBACK),
    });
    value.transpose()
}

/// Chooses the address of this machine that other machines most likely reach: the one nearest to its default gateway.
pub(crate) fn outward(addresses: &[IpAddr]) -> IpAddr {
    nearest(addresses, &std::fs::read_to_string("/proc/net/route").unwrap_or_default())
}

fn nearest(addresses: &[IpAddr], routes: &str) -> IpAddr {
    let gateway = routes.lines().find_map(|route| match route.split_whitespace().collect::<Vec<_>>()[..] {
        [_, "00000000", gateway, ..] => u32::from_str_radix(gateway, 16).ok().map(u32::from_be),
        _ => None,
    });
    let distance = |address: &IpAddr| match address {
        IpAddr::V4(address) => gateway.map_or(0, |gateway| u32::BITS - (gateway ^ address.to_bits()).leading_zeros()),
        IpAddr::V6(_) => u32::MAX,
    };
    addresses.iter().copied().filter(|address| !address.is_loopback()).min_by_key(distance).unwrap_or(LOOPBACK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_network_of_the_gateway_comes_first() {
        let all = ["127.0.0.1", "fd00::2", "172.17.0.1", "192.168.1.20"].map(|text| parse(text).unwrap());
        let route = format!("eth0\t00000000\t{:08X}\t0003", u32::from_ne_bytes([192, 168, 1, 1]));
        assert_eq!(nearest(&all, &route), all[3]);
        assert_eq!([nearest(&all, ""), nearest(&all[..2], ""), nearest(&[], "")], [all[2], all[1], all[0]]);
    }
}
