//! Estimates how many requests the nodes have answered, and when. `peer` does not see the content
//! of a connection.
//!
//! On an overloaded machine, a reply on a closed connection can seem older than it is. A report may
//! then blame a panic that the server survived just before that reply.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;

use super::unanswered;
use crate::os::ProcDir;
use crate::traced::sockets::{Endpoint, Sockets};
use crate::view::ReplyBatch;

/// Reads the counters of this process's connections. This lets [`replies`] tell earlier replies
/// from later ones, and count the replies on connections that are about to close.
pub fn count_replies() {
    if !unanswered::is_disabled() {
        unanswered::read_connections();
    }
}

/// Returns the replies of these running processes, in batches.
///
/// A connection that this process has kept open counts with its exchanges. A closed connection of
/// any client counts as one reply, for as long as the kernel remembers it. Nodes also connect to
/// each other, so closed connections count only on the `client_ports`, if any are known.
pub fn replies(pids: &[u32], client_ports: &[u16]) -> Vec<ReplyBatch> {
    let sockets = Sockets::read_all(pids);
    let is_served = |address: SocketAddr| {
        sockets
            .values()
            .any(|sockets| sockets.listener_for(address).is_some())
    };
    // The processes of one network namespace share the kernel's table of connections.
    let pid_by_namespace: HashMap<_, _> = pids
        .iter()
        .map(|pid| (ProcDir::for_pid(*pid).network_namespace().ok(), *pid))
        .collect();

    let mut received = unanswered::received_replies();
    received.retain(|replies| is_served(replies.endpoint.remote));
    let counted_ends: HashSet<Endpoint> = received
        .iter()
        .flat_map(|replies| [replies.endpoint, replies.endpoint.other_end()])
        .collect();

    let mut batches = Vec::new();
    for pid in pid_by_namespace.into_values() {
        for closed in ProcDir::for_pid(pid).closed_connections() {
            let [local, remote] = closed.addresses;
            let endpoint = Endpoint::new(local, remote);
            if counted_ends.contains(&endpoint) {
                continue;
            }

            // The kernel may remember either end of a closed connection.
            let server = [endpoint.local, endpoint.remote]
                .into_iter()
                .find(|address| is_served(*address));
            if let Some(server) = server
                && (client_ports.is_empty() || client_ports.contains(&server.port()))
            {
                batches.push(ReplyBatch {
                    sent_after: closed.closed_after,
                    count: 1,
                });
            }
        }
    }

    for replies in received {
        batches.push(ReplyBatch {
            sent_after: replies.since,
            count: replies.count as usize,
        });
    }
    batches
}
