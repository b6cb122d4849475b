//! Finds the server of another test that has the port of a starting server. This only adds a hint
//! to a failed start.
//!
//! Tests that take turns on a fixed port release their lock when their function returns, which is
//! before their peers stop. The holder is looked up before the spawn, because it may be gone by the
//! time the start fails.
//!
//! A failed start names the server of another test only if both tests run in one process.

use std::ffi::OsStr;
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
    let ends_with_test = launch_spec.linked;
    if ends_with_test
        && let Some(test) = launch_spec.owner.test_name()
        && let Some(ports) = likely_ports(launch_spec)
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
    let wanted_ports = likely_ports(launch_spec)?;
    let current_test = launch_spec.owner.test_name();

    for PortHolder { peer, test, ports } in PORT_HOLDERS.lock().iter() {
        if current_test == Some(test) {
            continue;
        }
        let Some(peer) = peer.upgrade() else { continue };
        if peer.lifecycle.is_down() {
            continue;
        }

        let has_same_command = peer.identity.command_line == launch_spec.command_line;
        let conflict = match wanted_ports.iter().find(|port| ports.contains(port)) {
            Some(port) => format!("port {port}"),
            // No port is known, but the same command probably uses the same one.
            None if wanted_ports.is_empty() && has_same_command => {
                "the same command line".to_owned()
            }
            None => continue,
        };
        return Some(format!(
            "`{}`, a peer of `{test}`, was still running with {conflict}. Peers stop only after \
             their test's function has returned: if tests take turns under a lock, call `stop()` \
             on the server before the lock is released, or use `free_port()`",
            peer.identity.name
        ));
    }
    None
}

/// Returns the port in the option `ready`, or else those in the arguments. Returns `None` unless
/// the peer is a server in the network of this machine.
fn likely_ports(launch_spec: &LaunchSpec) -> Option<Vec<u16>> {
    let options = &launch_spec.options;
    let condition = options.given.ready.as_ref()?.condition();
    let is_on_other_host = options.on.is_some();
    let is_in_test_network = options.endpoint().is_some();
    if is_on_other_host || is_in_test_network {
        return None;
    }

    let ports = match condition {
        ReadyCondition::Tcp(address) => vec![address.port()],
        ReadyCondition::Http(url, _) => match &url.request {
            Ok(request) => vec![request.port],
            Err(_) => Vec::new(),
        },
        _ => launch_spec
            .command_line
            .iter()
            .filter_map(|argument| port_in_argument(argument))
            .collect(),
    };
    Some(ports)
}

/// Reads the port from an argument such as `7000`, `--port=7000` or `localhost:7000`.
fn port_in_argument(argument: &OsStr) -> Option<u16> {
    let last_field = argument.to_str()?.rsplit([':', '=']).next()?;
    let number = last_field.parse().ok()?;
    (number >= LOWEST_PORT).then_some(number)
}
