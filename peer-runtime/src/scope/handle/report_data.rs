//! The data for a test's report that comes from several parts of a scope, or from its groups.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::file_lock::{LockProcess, TestProcesses};
use peer_base::diag::node_id::NodeId;
use peer_base::util::sort;
use peer_report::facts::labels::Labels;
use peer_report::facts::line::Line;
use peer_report::facts::timeline::BandSpan;
use peer_report::fair_log;
use tokio::sync::oneshot;

use super::Scope;
use crate::control::peer::Peer;
use crate::output::transcript::LogAccess;
use crate::scope::panics::{OutputCollection, TestPanics};
use crate::scope::report_records::SharedServers;
use crate::snapshot::PeerSnapshot;
use crate::state::address;
use crate::state::crash_log::CrashLog;
use crate::verdicts::fault_band::FaultBand;

impl Scope {
    /// Returns a name for the labels of a new cluster, which no label in this scope or its groups
    /// has yet.
    pub fn reserve_cluster_name(&self) -> String {
        let mut taken = self.0.processes.clusters_in_labels();
        for group in self.enclosing_scopes() {
            taken.extend(group.records().cluster_names());
        }
        self.records().reserve_cluster_name(&taken)
    }

    /// Records which peers wait for a file lock of this process. A failing test calls this before
    /// it drops its files, which ends those waits.
    pub(in crate::scope) fn record_waits_for_own_locks(&self) {
        let mut peers = Vec::new();
        for peer in self
            .self_and_enclosing()
            .flat_map(|scope| scope.peers().all())
        {
            let peer = peer.current();
            if !peer.lifecycle.is_down()
                && let Some(pid) = address::local_pid(&peer)
            {
                peers.push((peer.identity.id(), pid));
            }
        }

        let processes = TestProcesses {
            peers,
            orphans: self.kept_children_pids(),
            runs_test: true,
        };
        let mut waits = Vec::new();
        if peer_inspect::is_own_lock_awaited(&processes) {
            waits = peer_inspect::file_lock_waits(&processes);
            waits.retain(|wait| wait.lock.holders.contains(&LockProcess::Test));
        }
        self.records().set_waits_for_own_locks(waits);
    }

    /// Returns the processes that have outlived the peers of this scope and of its groups.
    pub fn kept_children_pids(&self) -> Vec<(NodeId, u32)> {
        self.self_and_enclosing()
            .flat_map(|scope| scope.0.processes.kept_children.pids())
            .collect()
    }

    /// Every peer that was started in the scope, in its current state.
    pub fn peer_snapshots(&self) -> Vec<PeerSnapshot> {
        // Query the barriers only after releasing the lock on the peers. An arrival at a barrier
        // locks the barriers first and then the peers, so the reverse order could deadlock.
        let with_waits = |peer: PeerSnapshot| {
            let waits = self.barriers().waits_of_node(peer.name());
            peer.with_barriers(waits)
        };
        self.peers()
            .snapshots()
            .into_iter()
            .map(with_waits)
            .collect()
    }

    /// The crashes of the scope's peers, including those that are still to come.
    pub fn crash_log(&self) -> Arc<CrashLog> {
        Arc::clone(&self.0.records.crashes)
    }

    /// The handles of all peers that were started in the scope.
    pub fn peer_handles(&self) -> Vec<Peer> {
        self.peers().all()
    }

    /// The labels of the peers that were started in the scope or in its groups.
    pub fn labels(&self) -> Labels {
        self.0.transcript.labels()
    }

    /// Adds the labels of peers that the scope uses and does not own.
    pub fn add_labels(&self, labels: &Labels) {
        self.0.transcript.add_labels(labels);
    }

    /// When the scope began.
    pub fn started_at(&self) -> Instant {
        self.0.transcript.started_at()
    }

    /// When the test began. A plain test gets its scope only when it first needs one, which may be
    /// at its failure.
    pub fn test_started_at(&self) -> Instant {
        self.records()
            .test_started_at()
            .unwrap_or(self.started_at())
    }

    pub fn panics(&self) -> &TestPanics {
        &self.0.records.panics
    }

    /// The private directory of the scope, if it has been created.
    pub fn directory(&self) -> Option<PathBuf> {
        self.0.resources.priv_dir.created_path()
    }

    /// Lets a later run remove the directory if this process is killed before a call of
    /// `keep_directory`.
    pub fn make_directory_disposable(&self) {
        self.0.resources.priv_dir.make_disposable();
    }

    pub fn keep_directory(&self) {
        self.0.resources.priv_dir.keep();
    }

    /// The shared servers of this scope and of its groups.
    pub fn shared_servers(&self) -> SharedServers {
        let mut servers = SharedServers::default();
        for scope in self.self_and_enclosing() {
            servers.extend(scope.records().shared_servers());
        }
        servers
    }

    /// Stops or resumes the live display of the peers' output. The output is kept in either case.
    pub fn set_muted(&self, is_muted: bool) {
        self.0.transcript.set_muted(is_muted);
    }

    /// Makes the end of each peer wait until its live output has been printed. `flush` must not
    /// block, and returns a channel that closes once the lines so far are printed.
    pub fn set_output_flush(
        &self,
        flush: impl Fn() -> oneshot::Receiver<()> + Send + Sync + 'static,
    ) {
        self.0.plain_test.set_output_flush(Box::new(flush));
    }

    /// Prints the result of a search for crash points. It also becomes a comment, which JSON and
    /// JUnit reports contain.
    pub fn record_exploration(&self, text: String) {
        self.faults().progress().print_line(text.clone());
        self.records().add_comment(text);
    }

    /// Returns the newest band that affects only this peer, which may belong to an enclosing group.
    pub fn last_fault_band_of(&self, node: &str) -> Option<FaultBand> {
        self.self_and_enclosing()
            .filter_map(|scope| scope.faults().last_band_of(node))
            .max_by_key(FaultBand::began_at)
    }

    /// Returns the fault bands of this scope and its enclosing groups since this scope began,
    /// oldest first.
    pub fn fault_bands(&self) -> Vec<BandSpan> {
        let mut spans = Vec::new();
        for scope in self.self_and_enclosing() {
            spans.extend(scope.faults().spans_since(self.started_at()));
        }

        sort::by_key(&mut spans, |span| span.at);
        spans
    }

    /// Returns a copy of the output of this scope's peers, with the panics of its threads that no
    /// earlier collection has returned.
    pub fn output_so_far(&self) -> Vec<Line> {
        let other_scopes = [];
        self.collect_output(&other_scopes, OutputCollection::Interim)
    }

    /// Returns the output of the peers of this scope and of the scopes in `others`, merged by time
    /// with the panics of this scope's threads.
    pub fn collect_output(&self, others: &[Self], collection: OutputCollection) -> Vec<Line> {
        self.collect_newest_output(others, collection, usize::MAX)
    }

    /// Like [`Self::collect_output`], but reads and returns only `max_lines` lines, among which
    /// each peer has its newest. A note for each peer counts the others.
    pub fn collect_newest_output(
        &self,
        others: &[Self],
        collection: OutputCollection,
        max_lines: usize,
    ) -> Vec<Line> {
        let access = match collection {
            OutputCollection::Interim => LogAccess::Copy,
            OutputCollection::Final => LogAccess::Take,
        };
        let mut lines = self.0.transcript.logged_lines_with(
            others.iter().map(|other| &*other.0.transcript),
            access,
            max_lines,
        );
        lines.extend(self.0.records.panics.take_lines(collection));

        // The sort is stable, so lines with the same timestamp keep their order.
        sort::by_key(&mut lines, |line| line.at);
        if lines.len() > max_lines {
            lines = fair_log::last_lines(&lines, max_lines);
        }
        lines.shrink_to_fit();
        lines
    }
}
