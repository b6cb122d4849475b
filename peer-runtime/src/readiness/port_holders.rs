//! Finds the server of another test that has the port of a starting server. This only adds a hint
//! to a failed start.
//!
//! Tests that take turns on a fixed port release their lock when their function returns, which is
//! before their peers stop. The holder is looked up before the spawn, because it may be gone by the
//! time the start fails.
//!
//! A failed start names the server of another test only if both tests run in one process.

use std::ffi::OsString;
use std::sync::{Arc, Weak};

use peer_base::util::mutex::Mutex;

use crate::options::ReadyCondition;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;

/// A smaller number in an argument is unlikely to be a port.
const LOWEST_PORT: u16 = 1024;

struct PortHolder {
    peer: Weak<Incarnation>,
    test: String,
    ports: Vec<u16>,
}

static PORT_HOLDERS: Mutex<Vec<PortHolder>> = Mutex::new(Vec::new());

/// Records a process that has just been spawned, if it is a server that ends with its test.
pub(crate) fn register(launch_spec: &LaunchSpec, peer: &Arc<Incarnation>) {
    if let Some((test, ports)) = launch_spec
        .owner
        .test_name()
        .filter(|_| launch_spec.linked)
        .zip(likely_ports(launch_spec))
    {
        let mut holders = PORT_HOLDERS.lock();
        holders.retain(|holder| holder.peer.strong_count() > 0);
        holders.push(PortHolder {
            peer: Arc::downgrade(peer),
            test: test.to_owned(),
            ports,
        });
    }
}

/// Returns the hint for the case that this server finds its port in use.
pub(super) fn port_in_use_hint(launch_spec: &LaunchSpec) -> Option<String> {
    let (wanted, own) = (likely_ports(launch_spec)?, launch_spec.owner.test_name());
    PORT_HOLDERS
        .lock()
        .iter()
        .filter(|holder| Some(&*holder.test) != own)
        .find_map(|PortHolder { peer, test, ports }| {
            let peer = peer.upgrade().filter(|peer| !peer.lifecycle.is_down())?;
            let shared = match wanted.iter().find(|port| ports.contains(port)) {
                Some(port) => format!("port {port}"),
                None if wanted.is_empty()
                    && peer.identity.command_line == launch_spec.command_line =>
                {
                    "the same command line".to_owned()
                }
                None => return None,
            };
            Some(format!(
                "`{}`, a peer of `{test}`, was still running with {shared}. Peers stop only after \
                 their test's function has returned: if tests take turns under a lock, call \
                 `stop()` on the server before the lock is released, or use `free_port()`",
                peer.identity.name
            ))
        })
}

/// Returns the port in the option `ready`, or else those in the arguments. Returns `None` unless
/// the peer is a server in the network of this machine.
fn likely_ports(
    LaunchSpec {
        options,
        command_line,
        ..
    }: &LaunchSpec,
) -> Option<Vec<u16>> {
    let ready = options
        .given
        .ready
        .as_ref()
        .filter(|_| options.on.is_none() && options.endpoint().is_none())?;
    let last_number =
        |argument: &OsString| argument.to_str()?.rsplit([':', '=']).next()?.parse().ok();
    Some(match &ready.0 {
        ReadyCondition::Tcp(at) => vec![at.port()],
        ReadyCondition::Http(url, _) => url.request.iter().map(|request| request.port).collect(),
        _ => command_line
            .iter()
            .filter_map(last_number)
            .filter(|port| *port >= LOWEST_PORT)
            .collect(),
    })
}
