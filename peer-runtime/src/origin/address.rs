//! Where a test reaches a peer.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr};

use super::incarnation::Incarnation;
use crate::api::ip;
use crate::api::options::{Exec, Ready, ReadyCondition, StartOptions};
use crate::diag::error::{Error, ErrorKind};
use crate::process::host::HostConnection;
use crate::util::name;

pub(super) fn ip(peer: &Incarnation) -> IpAddr {
    // The start has refused an invalid address.
    let chosen = ip::of_peer(&peer.identity.options).ok().flatten();
    chosen.or_else(|| Some(peer.process.host_address()?.ip)).unwrap_or_else(ip::own)
}

/// The name of its host, if that is not this machine.
pub(super) fn other_host(peer: &Incarnation) -> Option<&str> {
    // A peer in a network has a host name of its own.
    let host = &peer.link.hello.get().filter(|_| peer.identity.options.endpoint().is_none())?.host;
    (*host != name::short_host() && *host != name::full_host()).then_some(host)
}

/// Returns an error of `operation` if the peer runs where the origin cannot reach its process.
pub(super) fn check_here(peer: &Incarnation, operation: &str) -> Result<(), Error> {
    if peer.identity.options.on.is_some() {
        return Ok(()); // Its relay reaches it.
    }
    let launcher = peer.identity.options.exec.as_ref().and_then(Exec::launcher);
    let place = match (launcher, other_host(peer)) {
        (Some(launcher), _) => format!("behind `{launcher}`"),
        (None, Some(host)) => format!("on host `{host}`"),
        (None, None) => return Ok(()),
    };
    let what = format!("the node runs {place}, where the origin cannot reach its process");
    Err(peer.error(ErrorKind::BadOption, operation, what).hint("do this in a `#[remote]` function"))
}

/// The id of its process, if that runs on this machine.
pub(super) fn local_pid(peer: &Incarnation) -> Option<u32> {
    (peer.process.is_here() && check_here(peer, "").is_ok()).then(|| peer.identity.os_pid())
}

/// Says that loopback does not reach this peer, if that is so.
pub(super) fn loopback_hint(peer: &Incarnation) -> Option<String> {
    peer.process.host_address().filter(|host| host.has_own_loopback)?;
    let back = if ip::own().is_loopback() { "; it reaches peers on this machine only if you set PEER_IP" } else { "" };
    Some(match ip(peer) {
        ip if ip.is_loopback() => "its host has only its own 127.0.0.1, which no other host reaches".to_owned(),
        ip => format!(
            "its host has its own 127.0.0.1; other hosts reach it at {ip}: use `Peer::addr` and `peer::node::addr`{back}"
        ),
    })
}

/// The options, in which `Ready::Tcp` has the address of a peer on another host or in a network.
pub(super) fn for_readiness<'a>(
    options: &'a StartOptions,
    host: Option<&HostConnection>,
) -> Result<Cow<'a, StartOptions>, Error> {
    if let (Some(Ready(ReadyCondition::Tcp(at))), Some(endpoint)) = (&options.ready, options.endpoint())
        && at.ip() == Ipv4Addr::LOCALHOST
    {
        return Ok(Cow::Owned(options.clone().ready(Ready::TcpAt(endpoint.ip(), at.port()))));
    }
    match (&options.ready, host) {
        (Some(ready @ Ready(ReadyCondition::Tcp(at))), Some(host)) if at.ip() == Ipv4Addr::LOCALHOST => {
            let (host, chosen) = (host.host_address(), ip::of_peer(options).ok().flatten());
            if chosen.is_none() && host.has_own_loopback && host.ip.is_loopback() {
                return Err(Error::option("ready", ready, "its host has no address that this machine reaches")
                    .hint("use `Ready::Line`, or a `Ready::Probe`, which runs there"));
            }
            Ok(Cow::Owned(options.clone().ready(Ready::TcpAt(chosen.unwrap_or(host.ip), at.port()))))
        }
        _ => Ok(Cow::Borrowed(options)),
    }
}
