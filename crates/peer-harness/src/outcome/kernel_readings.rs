//! What the kernel shows of the peers of a failed test, whatever program they run.

use std::collections::HashMap;
use std::net::SocketAddr;

use peer_report::facts::limits::Limits;
use peer_report::facts::process::Process;
use peer_runtime::os;
use peer_runtime::scope::Scope;
use peer_runtime::snapshot::PeerSnapshot;

use crate::context::selection::TestFilter;

/// Both maps have the names of the peers that run on this machine as their keys.
#[derive(Clone, Default)]
pub(crate) struct KernelReadings {
    /// Only of the peers of the test and of its groups.
    pub(super) limits: HashMap<String, Limits>,
    pub(super) processes: HashMap<String, Vec<Process>>,
    /// The TCP connections of this process, if they all belong to the test and may lead to a shared
    /// server.
    pub(super) connections: Vec<[SocketAddr; 2]>,
}

impl KernelReadings {
    /// Call it before anything stops the peers.
    pub(super) fn read(scope: &Scope) -> Self {
        let own: Vec<PeerSnapshot> = scope
            .self_and_enclosing()
            .flat_map(Scope::peer_snapshots)
            .collect();
        let hosted = scope
            .shared_servers()
            .processes
            .into_iter()
            .map(|(name, (pid, _))| (name, pid));
        let named = |peer: &PeerSnapshot| Some((peer.name().to_owned(), peer.local_pid()?));
        let (names, pids): (Vec<_>, Vec<_>) = hosted
            .chain(
                scope
                    .shared_peer_snapshots()
                    .iter()
                    .chain(&own)
                    .filter_map(named),
            )
            .unzip();
        let needs_own = TestFilter::of_this_process().is_one_test()
            && !scope.shared_servers().processes.is_empty();
        let this = os::read_process_trees(needs_own.then(std::process::id).as_slice())
            .into_iter()
            .flatten()
            .next();
        Self {
            connections: this.map(|it| it.connections).unwrap_or_default(),
            processes: names
                .into_iter()
                .zip(os::read_process_trees(&pids))
                .collect(),
            limits: read_peer_limits(&own),
        }
    }
}

fn read_peer_limits(peers: &[PeerSnapshot]) -> HashMap<String, Limits> {
    let (peers, pids): (Vec<_>, Vec<_>) = peers
        .iter()
        .filter_map(|it| Some((it, it.local_pid()?)))
        .unzip();
    let with_ports = |((peer, pid), limits): ((&PeerSnapshot, &u32), Limits)| {
        let open_ports = if peer.ports().is_empty() {
            None
        } else {
            os::read_open_ports(*pid)
        };
        (
            peer.name().to_owned(),
            Limits {
                open_ports,
                ..limits
            },
        )
    };
    peers
        .into_iter()
        .zip(&pids)
        .zip(os::read_limits(&pids))
        .map(with_ports)
        .collect()
}
