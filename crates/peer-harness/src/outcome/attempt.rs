//! Collects how one attempt of a test or a hook ended, from its scope and its peers.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use peer_base::text::secrets;
use peer_base::util::sort;
use peer_report::cause::first_cause::FirstCause;
use peer_report::cause::node_facts::Scene;
use peer_report::facts::labels::Labels;
use peer_report::facts::replay::Replay;
use peer_report::problem::Problem;
use peer_report::report::{Attempt, Nodes};
use peer_runtime::faults::network_session::NetworkReport;
use peer_runtime::scope::{self, BundleAttachment, Scope};
use peer_runtime::snapshot::PeerSnapshot;

use super::evidence_collector::EvidenceCollector;
use super::node_statuses;
use super::peer_snapshots::PeerSnapshots;
use crate::context::rerun;

#[cfg(feature = "harness")]
use super::{bundle_facts, failure_dumps};
#[cfg(feature = "harness")]
use crate::bundle;

/// An attempt whose evidence is still being collected.
#[derive(Default)]
pub struct AttemptOutcome {
    pub attempt: Attempt,
    pub(crate) peers: PeerSnapshots,
    /// The time at which the body failed.
    pub(crate) failed_at: Option<Instant>,
    /// The value of `PEER_SEED` that reproduces the attempt's faults.
    pub seed: Option<u64>,
    /// Whether the network traffic report has already been added to the comments and attachments.
    has_network_report: bool,
    pub bundle_contents: BundleContents,
}

/// The contents of the files for a bundle. A report only lists them.
#[derive(Default)]
pub struct BundleContents {
    pub attachments: Vec<BundleAttachment>,
    /// The files of the nodes, as they were at the failure.
    #[cfg(feature = "harness")]
    pub(crate) files: Option<bundle::StagedNodeFiles>,
    /// The attachments that have a command to load them.
    #[cfg(feature = "harness")]
    pub(crate) dumps: Vec<scope::FailureDump>,
}

impl From<Attempt> for AttemptOutcome {
    fn from(attempt: Attempt) -> Self {
        Self {
            attempt,
            ..Self::default()
        }
    }
}

impl AttemptOutcome {
    pub(crate) fn new(problem: Option<Problem>, took: Duration, peers: PeerSnapshots) -> Self {
        if problem.is_some() {
            secrets::add_from_environment();
        }
        Self {
            peers,
            ..Attempt {
                problem,
                took,
                ..Attempt::default()
            }
            .into()
        }
    }

    /// Copies the nodes' files for the bundle. Later calls do not copy the files again.
    pub(crate) fn collect_bundle_files(&mut self, scope: &Scope) {
        self.add_network_report(scope);
        self.attempt.bundle.test = scope.activity_log().entries(scope.started_at());
        self.seed = scope.network().seed();
        if let Some(scope::ReplayAttachment {
            variable,
            file,
            seed,
        }) = scope.replay_attachment()
        {
            let command =
                rerun::command_or_executable(scope.name(), rerun::IgnoreStatus::of_plain_test());
            self.attempt.bundle.replay = Some(Replay {
                variable,
                file,
                command,
                can_shrink: false,
                is_rerun: false,
                rate: None,
            });
            self.seed = Some(seed);
        }
        #[cfg(feature = "harness")]
        if self.bundle_contents.files.is_none() && bundle::is_enabled() && !self.attempt.is_skip() {
            let peers = scope
                .self_and_enclosing()
                .flat_map(Scope::peer_snapshots)
                .chain(scope.shared_peer_snapshots());
            let nodes: Vec<_> = peers.map(|peer| peer.file_search_info()).collect();
            let groups = scope.enclosing_scopes().iter().filter_map(Scope::directory);
            self.bundle_contents.files = Some(bundle::StagedNodeFiles::copy(
                scope.directory(),
                groups,
                scope.shared_servers().directories,
                &nodes,
            ));
            self.bundle_contents.dumps = failure_dumps::create_and_attach(scope);
        }
        self.bundle_contents.attachments = scope.attachments();
    }

    fn add_network_report(&mut self, scope: &Scope) {
        if self.has_network_report || self.attempt.is_skip() {
            return;
        }
        // Ignore the error: the loss of the network switch is reported separately.
        let NetworkReport {
            doubts,
            traffic,
            files,
        } = scope.network().report(true).unwrap_or_default();
        self.has_network_report = true;
        self.attempt
            .comments
            .extend(doubts.iter().map(ToString::to_string).chain(traffic));
        files
            .into_iter()
            .for_each(|(name, content)| scope.attach(name, content));
    }

    /// Collects the evidence for the cause of the problem from the peers and their output. Adds
    /// comments about what could not be inspected.
    pub(crate) fn diagnose(&mut self, scope: &Scope, failed_at: Instant) {
        let Self { attempt, peers, .. } = self;
        let Some(problem) = &attempt.problem else {
            return;
        };
        self.failed_at = Some(failed_at);
        if !problem.may_have_cause() {
            return;
        }
        let evidence = EvidenceCollector {
            scope,
            peers,
            output: &attempt.output,
            problem,
            failed_at,
        }
        .collect();
        let symptom = attempt.evidence.insert(evidence).symptom.clone();
        let (cause, nodes) = (attempt.diagnosis().cause, peers.stacks.nodes());
        // Each node's `notes` say what could not be inspected when its stacks were captured. Add
        // the notes to the report's comments only if the test timed out and the diagnosis found no
        // source line. In all other cases, only the bundle contains them.
        if symptom.has_waited
            && cause
                .as_ref()
                .and_then(FirstCause::head)
                .is_none_or(|head| head.sites().is_empty())
        {
            attempt.comments.extend(
                nodes
                    .iter()
                    .flat_map(|node| node.notes.clone())
                    .collect::<BTreeSet<_>>(),
            );
        }
        // A source line in the diagnosis does not replace this comment: with the missing names, the
        // diagnosis might have found a deadlock behind that line.
        if symptom.has_waited {
            let unrecognised: BTreeSet<_> =
                nodes.iter().flat_map(|node| &node.unrecognised).collect();
            attempt
                .comments
                .extend(unrecognised.iter().map(ToString::to_string));
        }
        if !attempt.has_proof() && symptom.is_lost_connection {
            attempt.comments.extend(scope::describe_stale_handles());
        }
    }

    /// Adds the output that other tests' peers printed between the start of this attempt and its
    /// failure.
    pub(crate) fn add_shared_output(&mut self, scope: &Scope) {
        let Some(until) = self
            .failed_at
            .map(|at| at.saturating_duration_since(scope.started_at()))
        else {
            return;
        };
        self.attempt.output.extend(
            scope
                .shared_output()
                .into_iter()
                .filter(|line| line.at <= until),
        );
        // The sort is stable, so lines with the same timestamp keep their order.
        sort::by_key(&mut self.attempt.output, |line| line.at);
    }

    /// Adds the facts about the nodes to the evidence. Call it when the attempt has the output of
    /// all peers.
    pub(crate) fn add_node_facts(&mut self, scope: &Scope) {
        let (
            until,
            Self {
                attempt:
                    Attempt {
                        evidence,
                        problem,
                        output,
                        nodes,
                        ..
                    },
                peers,
                ..
            },
        ) = (self.failure_or_snapshot_time(), self);
        let (Some(evidence), Some(_), Some(until)) = (evidence, peers.attempt_started_at, until)
        else {
            return;
        };
        let (nodes, claims) = (
            node_statuses::collect(scope, peers, nodes),
            &scope.shared_servers().output_claims,
        );
        for request in &mut evidence.hang.requests {
            let mut ports = nodes
                .iter()
                .filter(|node| node.id == request.node)
                .flat_map(|node| &node.ports);
            request.port_name = ports
                .find(|port| port.number == request.port)
                .and_then(|port| port.name.clone());
        }
        let message = problem.as_ref().map_or("", Problem::message);
        evidence.add_facts(Scene {
            nodes: &nodes,
            output,
            bands: &peers.fault_bands,
            claims,
            connections: &peers.readings.connections,
            message,
            until,
        });
    }

    /// The time of the failure or of the first snapshot. After a timeout, the recorded failure time
    /// is too late, because it is taken after the stacks have been captured.
    fn failure_or_snapshot_time(&self) -> Option<Duration> {
        let earliest = self
            .peers
            .all_in_report_order()
            .map(PeerSnapshot::taken_at)
            .chain(self.failed_at)
            .min()?;
        Some(
            earliest.saturating_duration_since(
                self.peers.attempt_started_at.unwrap_or_else(Instant::now),
            ),
        )
    }

    /// Adds a comment for each peer that was traced, if the tracing may have contributed to the
    /// failure.
    pub(crate) fn add_tracing_comments(&mut self) {
        self.attempt.comments.extend(
            self.peers
                .own_and_group_peers()
                .filter_map(|peer| peer.tracing_note()),
        );
    }

    /// The labels that the report of this attempt will have.
    pub(crate) fn labels(&self) -> Labels {
        let mut attempt = Attempt {
            labels: self.attempt.labels.clone(),
            nodes: self.describe_nodes(),
            ..Attempt::default()
        };
        attempt.label_nodes();
        attempt.labels
    }

    /// Describes the peers of this process, followed by those of shared fixtures.
    fn describe_nodes(&self) -> Nodes {
        let (mut nodes, hosted) = (self.peers.describe(), self.attempt.nodes.clone());
        nodes.own.extend(hosted.own);
        nodes.shared.extend(hosted.shared);
        nodes
    }

    /// Describes the peers for a test in another process.
    pub(crate) fn into_attempt(self) -> Attempt {
        self.finish(false).0
    }

    /// Describes the peers, and lets go of them. Adds the facts for a bundle if the attempt
    /// `has_failed`.
    #[cfg_attr(
        not(feature = "harness"),
        expect(unused_variables, reason = "there are no bundles")
    )]
    pub(super) fn finish(mut self, has_failed: bool) -> (Attempt, BundleContents) {
        let earliest = self.failure_or_snapshot_time();
        self.attempt.failed_at = earliest
            .filter(|_| self.failed_at.is_some() && self.peers.attempt_started_at.is_some());
        self.attempt.bundle.seen_at = earliest.unwrap_or(self.attempt.took);
        // The snapshots are from the end of the body. The crash that fails the test may have been
        // found only at the stop.
        if matches!(self.attempt.problem, Some(Problem::UnnoticedCrash(_))) {
            self.peers
                .own
                .iter_mut()
                .for_each(PeerSnapshot::include_later_crash);
        }
        self.attempt.nodes = self.describe_nodes();
        #[cfg(feature = "harness")]
        if has_failed && bundle::is_enabled() {
            bundle_facts::add(
                &mut self.attempt,
                &self.peers,
                self.bundle_contents.files.as_ref(),
                &self.bundle_contents.attachments,
            );
        }
        (
            Attempt {
                barriers: self.peers.barrier_waits,
                bands: self.peers.fault_bands,
                ..self.attempt
            },
            self.bundle_contents,
        )
    }
}
