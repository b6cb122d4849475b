//! Which address of a host its peers get.

use std::{env, fs, io};

use crate::ip::{self, HostAddress};
use crate::options::{Host, Launcher};
use crate::wire::relay::Network;
use crate::{name, sys};

/// Describes the network of this process.
pub(super) fn describe() -> io::Result<Network> {
    // The address and the port of the client, and then those of the server.
    let ssh = env::var("SSH_CONNECTION").ok().and_then(|ends| ends.split(' ').nth(2)?.parse().ok());
    let chosen = ip::of_variable().map_err(io::Error::other)?;
    Ok(Network {
        host: name::full_host(),
        namespace: namespace(),
        chosen,
        ssh,
        outward: ip::outward(&sys::addresses()),
    })
}

fn namespace() -> String {
    let kernel = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_else(|_| name::full_host());
    format!("{kernel}{}", fs::read_link("/proc/self/ns/net").unwrap_or_default().display())
}

pub(super) fn address(host: &Host, there: &Network) -> HostAddress {
    let has_own_loopback = there.namespace != namespace();
    let found = match (&host.launcher, there.ssh) {
        // A tunnel ends at loopback.
        (Launcher::Ssh(_), Some(reached)) if !reached.is_loopback() => reached,
        // The next job may run on another machine.
        (Launcher::Srun, _) => there.outward,
        _ if has_own_loopback => there.outward,
        _ => ip::own(),
    };
    HostAddress { ip: there.chosen.unwrap_or(found), has_own_loopback }
}
