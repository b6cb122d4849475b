//! Estimates how many requests the nodes have answered, and when. `peer` does not see the content
//! of a connection.
//!
//! On an overloaded machine, a reply on a closed connection can seem older than it is. A report may
//! then blame a panic that the server survived just before that reply.

use std::collections::{HashMap, HashSet};

use super::unanswered;
use crate::os::ProcDir;
use crate::traced::sockets::{Endpoint, Sockets};
use crate::view::ReplyBatch;

/// Reads the counters of this process's connections, so that [`replies`] can tell earlier replies
/// from later ones, and knows those on connections that are about to close.
pub fn count_replies() {
    if !unanswered::is_off() {
        unanswered::read_connections();
    }
}

/// Returns the replies of these running processes, in batches.
///
/// A connection that this process has kept open counts with its exchanges. A closed connection of
/// any client counts as one reply, for as long as the kernel remembers it. Nodes also connect to
/// each other, so closed connections count only on the `client_ports`, if any are known.
pub fn replies(pids: &[u32], client_ports: &[u16]) -> Vec<ReplyBatch> {
    let sockets = Sockets::of_all(pids);
    let is_served = |address| sockets.values().any(|it| it.listener(address).is_some());
    let namespaces: HashMap<_, _> = pids
        .iter()
        .map(|pid| (ProcDir::for_pid(*pid).network_namespace().ok(), *pid))
        .collect();
    let closed = namespaces
        .into_values()
        .flat_map(|pid| ProcDir::for_pid(pid).closed_connections());
    let mut open = unanswered::replies();
    open.retain(|(endpoint, ..)| is_served(endpoint.remote));
    let counted: HashSet<Endpoint> = open
        .iter()
        .flat_map(|(endpoint, ..)| [*endpoint, endpoint.other()])
        .collect();
    let closed = closed.filter_map(|connection| {
        let [local, remote] = connection.addresses;
        let endpoint =
            Some(Endpoint::new(local, remote)).filter(|endpoint| !counted.contains(endpoint))?;
        let server = [endpoint.local, endpoint.remote]
            .into_iter()
            .find(|address| is_served(*address))?;
        (client_ports.is_empty() || client_ports.contains(&server.port())).then_some(ReplyBatch {
            sent_after: connection.closed_after,
            count: 1,
        })
    });
    closed
        .chain(open.into_iter().map(|(_, sent_after, count)| ReplyBatch {
            sent_after,
            count: count as usize,
        }))
        .collect()
}
