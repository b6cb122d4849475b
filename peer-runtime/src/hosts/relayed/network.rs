//! Chooses the IP address that the peers on a host use.

use std::net::IpAddr;
use std::{env, io};

use peer_base::util::name;
use peer_node::api::ip;

use crate::hosts::wire::HostNetworkInfo;
use crate::options::peer_ip::HostAddress;
use crate::options::{Host, Launcher};
use crate::os;

/// Describes the network of this process.
pub(super) fn describe() -> io::Result<HostNetworkInfo> {
    // `SSH_CONNECTION` holds the client address, client port, server address and server port. Take
    // the server address.
    let ssh = env::var("SSH_CONNECTION")
        .ok()
        .and_then(|ends| ends.split(' ').nth(2)?.parse().ok());
    let interfaces = os::interface_addresses();
    let ssh = ssh.map(|reached| prefer_ipv4(&interfaces, reached));
    let chosen = ip::from_env().map_err(io::Error::other)?;
    Ok(HostNetworkInfo {
        host_name: name::full_host_name(),
        namespace: os::network_identity(),
        configured_ip: chosen,
        ssh_server_ip: ssh,
        external_ip: external_ip(&interfaces, os::default_interface().as_deref()),
    })
}

/// If `reached` is an IPv6 address, returns an IPv4 address of the same interface if it has one,
/// because many servers listen only on IPv4.
fn prefer_ipv4(interfaces: &[(String, IpAddr)], reached: IpAddr) -> IpAddr {
    let own = interfaces
        .iter()
        .find(|(_, ip)| *ip == reached && ip.is_ipv6())
        .map(|(name, _)| name);
    interfaces
        .iter()
        .find(|(name, ip)| Some(name) == own && ip.is_ipv4())
        .map_or(reached, |(_, ip)| *ip)
}

/// Returns the address that other machines can most likely reach, which is the address of the
/// interface with the default route.
fn external_ip(interfaces: &[(String, IpAddr)], default: Option<&str>) -> IpAddr {
    let others = interfaces.iter().filter(|(_, ip)| !ip.is_loopback());
    others
        .min_by_key(|(name, ip)| (Some(&**name) != default, ip.is_ipv6()))
        .map_or_else(ip::own, |(_, ip)| *ip)
}

pub(super) fn choose_host_address(host: &Host, there: &HostNetworkInfo) -> HostAddress {
    let has_own_loopback = there.namespace != os::network_identity();
    let found = match (&host.launcher, there.ssh_server_ip) {
        // Use the address that `ssh` connected to, unless it is a loopback address, which indicates
        // a tunnel.
        (Launcher::Ssh(_), Some(reached)) if !reached.is_loopback() => reached,
        // Always use the external address for Slurm, because the next job may run on another
        // machine.
        (Launcher::Srun, _) => there.external_ip,
        _ if has_own_loopback => there.external_ip,
        _ => ip::own(),
    };
    HostAddress {
        ip: there.configured_ip.unwrap_or(found),
        has_own_loopback,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_route_and_ipv4_come_first() {
        let all = [
            ("lo", "127.0.0.1"),
            ("eth0", "fd00::2"),
            ("docker0", "172.17.0.1"),
            ("eth0", "192.0.2.20"),
        ];
        let all = all.map(|(name, ip)| (name.to_owned(), ip.parse().unwrap()));
        assert_eq!(external_ip(&all, Some("eth0")), all[3].1);
        assert_eq!(
            [external_ip(&all, None), external_ip(&all[..2], None)],
            [all[2].1, all[1].1]
        );
        assert_eq!(
            [
                prefer_ipv4(&all, all[1].1),
                prefer_ipv4(&all[..3], all[1].1)
            ],
            [all[3].1, all[1].1]
        );
    }
}
