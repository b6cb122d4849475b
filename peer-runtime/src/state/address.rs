//! The host and the IP address at which a test can reach a peer.

use std::net::{IpAddr, Ipv4Addr};

use peer_base::util::name;
use peer_node::api::ip;
use peer_node::diag::error::{Error, ErrorKind};

use super::incarnation::Incarnation;
use crate::hosts::HostConnection;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Exec, ReadyCondition, UrlHost, abstract_socket_name, peer_ip};

pub(crate) fn ip(peer: &Incarnation) -> IpAddr {
    // The error can be ignored here, because an invalid address has already made the start of the
    // peer fail.
    let chosen = peer_ip::from_options(&peer.identity.options.given)
        .ok()
        .flatten();
    chosen
        .or_else(|| Some(peer.process.host_address()?.ip))
        .unwrap_or_else(ip::own)
}

/// Returns the host name of the peer, or `None` if the peer runs on this machine.
pub(crate) fn remote_host_name(peer: &Incarnation) -> Option<&str> {
    // A peer in a `network` has its own host name, so a different name does not mean a different
    // machine.
    let host = &peer
        .link
        .hello
        .get()
        .filter(|_| peer.identity.options.endpoint().is_none())?
        .host;
    (*host != name::short_host_name() && *host != name::full_host_name()).then_some(host)
}

/// Fails with an error for `operation` if the origin cannot access the peer's process, for example
/// because it runs behind `ssh`.
pub(crate) fn check_process_accessible(peer: &Incarnation, operation: &str) -> Result<(), Error> {
    if peer.identity.options.on.is_some() {
        return Ok(()); // The relay on that host can reach the process.
    }
    let launcher = peer.identity.options.exec.as_ref().and_then(Exec::launcher);
    let place = match (launcher, remote_host_name(peer)) {
        (Some(launcher), _) => format!("behind `{launcher}`"),
        (None, Some(host)) => format!("on host `{host}`"),
        (None, None) => return Ok(()),
    };
    let what =
        format!("the node runs {place}, where this process cannot access the node's process");
    Err(peer
        .error(ErrorKind::BadOption, operation, what)
        .hint("do this in a `#[remote]` function"))
}

/// Returns the process id of the peer, if the peer runs on this machine.
pub(crate) fn local_pid(peer: &Incarnation) -> Option<u32> {
    (peer.process.is_local() && check_process_accessible(peer, "").is_ok())
        .then(|| peer.identity.os_pid())
}

/// Returns a hint for the user if the peer's host has its own loopback interface, so that 127.0.0.1
/// does not reach the peer.
pub(crate) fn loopback_hint(peer: &Incarnation) -> Option<String> {
    peer.process
        .host_address()
        .filter(|host| host.has_own_loopback)?;
    let back = if ip::own().is_loopback() {
        "; that peer can reach peers on this machine only if you set PEER_IP"
    } else {
        ""
    };
    Some(match ip(peer) {
        ip if ip.is_loopback() => "the peer's host has no address except its own 127.0.0.1, which \
                                   other hosts cannot reach"
            .to_owned(),
        ip => format!(
            "the peer's host has its own 127.0.0.1; other hosts reach the peer at {ip}: get the \
             address from `Peer::addr`, or in the node from `peer::node::addr`{back}"
        ),
    })
}

/// Returns the condition of the option `ready`. For a peer on another host or in a network,
/// 127.0.0.1 in the condition is replaced with the peer's address.
pub(crate) fn resolve_ready_condition(
    options: &ResolvedOptions,
    host: Option<&HostConnection>,
) -> Result<ReadyCondition, Error> {
    let ready = options.given.ready.clone().unwrap_or_default();
    let refuse = |problem| {
        Error::option("ready", &ready, problem)
            .hint("use `Ready::Line`, or a `Ready::Probe`, which runs where the peer runs")
    };
    let chosen = peer_ip::from_options(&options.given).ok().flatten();
    // Returns the address of the peer, or `None` if the peer uses the network of this machine.
    let elsewhere = || match (options.endpoint(), host.map(HostConnection::host_address)) {
        (Some(endpoint), _) => Ok(Some(endpoint.ip())),
        (None, Some(host))
            if chosen.is_none() && host.has_own_loopback && host.ip.is_loopback() =>
        {
            Err(refuse(
                "the peer's host has no address that this machine can reach",
            ))
        }
        (None, host) => Ok(host.map(|host| chosen.unwrap_or(host.ip))),
    };
    let (mut condition, is_in_network) = (ready.0.clone(), options.endpoint().is_some());
    match &mut condition {
        ReadyCondition::Tcp(at) if at.ip() == Ipv4Addr::LOCALHOST => {
            at.set_ip(elsewhere()?.unwrap_or(at.ip()))
        }
        ReadyCondition::Http(url, _) => {
            match url.request.as_mut().map(|request| &mut request.host) {
                Ok(server) if server.means_peer_address() => {
                    *server = elsewhere()?.map_or_else(|| server.clone(), UrlHost::Ip)
                }
                Ok(UrlHost::Name(_)) if is_in_network => {
                    return Err(Error::option(
                        "ready",
                        &ready,
                        "the test cannot resolve the host names that are used inside a simulated \
                         `network`",
                    )
                    .hint("write `localhost`, which stands for the address of the peer"));
                }
                _ => {}
            }
        }
        ReadyCondition::Check(check) if check.needs_ip => {
            check.ip = elsewhere()?.or(chosen).unwrap_or_else(ip::own)
        }
        ReadyCondition::Unix(path) if is_in_network && abstract_socket_name(path).is_some() => {
            return Err(refuse(
                "the test cannot reach an abstract socket in a `network`",
            ));
        }
        _ => {}
    }
    Ok(condition)
}
