//! The public interface to the stacks of several nodes.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::file_lock::TestProcesses;
use peer_base::diag::hang::HangEvidence;
use peer_base::diag::node_id::NodeId;
use peer_base::diag::trace::UserTrace;
use peer_base::diag::user_frames;

use super::file_locks;
use super::module;
use super::progress::Baseline;
use super::sample::{self, Sample};
use super::sampled_nodes::{SampledNode, SampledNodes};
use super::thread::Thread;
use super::traffic::{connections, unanswered};
use crate::os::stack_copy::ProcessStackCopy;
use crate::view::{InspectionBudget, NodeStacks, ObservedConnection, RemoteFunctionPaths};

/// How long the origin may spend reading the tasks of all nodes after a test fails. The tasks in
/// heap copies may take as long again.
const FULL_TASK_SCAN_TIME: Duration = Duration::from_secs(6);
/// The same limit after an interrupt. It is shorter, so that both scans fit within the grace
/// period.
const SHORT_TASK_SCAN_TIME: Duration = Duration::from_secs(2);

/// The stacks of several nodes at one moment.
#[derive(Clone, Default)]
pub struct Stacks(Arc<SampledNodes>);

impl fmt::Debug for Stacks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stacks")
            .field("nodes", &self.0.nodes.len())
            .finish_non_exhaustive()
    }
}

impl Stacks {
    /// Samples the processes of these nodes. A node has a pid if it runs on this machine.
    /// Also reads which of the `processes` wait for a file lock.
    ///
    /// A node cannot be sampled directly if it has no pid, or if the kernel refuses to trace it. In
    /// that case, `ask` is called with the node's name, and should ask the node to copy its own
    /// stacks. The node is left out if `ask` returns `None`.
    pub fn sample(
        nodes: Vec<(NodeId, Option<u32>)>,
        processes: &TestProcesses,
        ask: impl Fn(&str) -> Option<ProcessStackCopy>,
    ) -> Self {
        let pids: Vec<Option<u32>> = nodes.iter().map(|(_, pid)| *pid).collect();
        let local_pids: Vec<u32> = pids.iter().flatten().copied().collect();
        let unchanged = unanswered::read_unchanged_threads(&local_pids);
        // The sampling interrupts the waits for file locks for a moment, so they are read first.
        let lockers = file_locks::find_blocked_lockers(processes);
        let traced_samples = sample::sample_all(&pids);

        let mut sampled = Vec::new();
        for ((id, pid), traced_sample) in nodes.into_iter().zip(traced_samples) {
            let sample = traced_sample.or_else(|| sample_from_copy(pid, ask(&id.name)?));
            if let Some(sample) = sample {
                sampled.push(SampledNode {
                    id,
                    pid,
                    baseline: Baseline::new(&sample.counters, &unchanged),
                    sample,
                });
            }
        }
        Self(Arc::new(SampledNodes::new(sampled, lockers)))
    }

    /// Reads the tasks of the nodes, and determines what each task waits for. The nodes must still
    /// be running. Requests count if they were unanswered shortly before the failure, or at any
    /// time after `since`.
    pub fn inspect(
        &self,
        since: Option<Instant>,
        failed_at: Instant,
        budget: InspectionBudget,
        functions: &RemoteFunctionPaths,
    ) {
        let period = connections::period_before_failure(since, failed_at);
        let scan_time = match budget {
            InspectionBudget::Full => FULL_TASK_SCAN_TIME,
            InspectionBudget::Short => SHORT_TASK_SCAN_TIME,
        };
        self.0.inspect(&period, scan_time, functions);
    }

    /// Returns the possible reasons why the nodes do not answer. The result is empty before
    /// [`inspect`](Self::inspect).
    pub fn hang(&self) -> HangEvidence {
        self.0
            .results()
            .map(|results| results.hang.clone())
            .unwrap_or_default()
    }

    /// Returns the TCP connections from this process to the nodes. The result is empty before
    /// [`inspect`](Self::inspect).
    pub fn connections(&self) -> &[ObservedConnection] {
        self.0.results().map_or(&[], |results| &results.connections)
    }

    /// Returns the remote functions that are running, each as node name, function path and current
    /// source location.
    pub fn running(&self, functions: &RemoteFunctionPaths) -> Vec<(String, String, UserTrace)> {
        let mut running = Vec::new();
        for (node, threads) in self.0.with_threads() {
            let node_name: &str = &node.id.name;
            for thread in threads {
                if let Some(function) = running_function(node_name, thread, functions)
                    && let Some(trace) = user_frames::extract_trace(&thread.frames)
                {
                    running.push((node_name.to_owned(), function.to_owned(), trace));
                }
            }
        }
        running
    }

    /// Returns where the running destructors of objects are in the user's code.
    pub fn destructors(&self) -> Vec<UserTrace> {
        let mut traces = Vec::new();
        for (_, threads) in self.0.with_threads() {
            for thread in threads.iter().filter(|thread| thread.runs_destructor()) {
                traces.extend(user_frames::extract_trace(&thread.frames));
            }
        }
        traces
    }

    /// Returns the threads and tasks of each node. The result is empty before
    /// [`inspect`](Self::inspect).
    pub fn nodes(&self) -> Vec<NodeStacks> {
        self.0
            .results()
            .map(|results| results.nodes.clone())
            .unwrap_or_default()
    }

    /// Returns the directory in which the program of a node was compiled. The string is empty if
    /// the program has no line tables that name the directory. Returns `None` if the node was not
    /// sampled, or if its executable cannot be read.
    pub fn build_directory(&self, node: &str) -> Option<&'static str> {
        let mut nodes = self.0.nodes.iter();
        let sampled = nodes.find(|sampled| *sampled.id.name == *node)?;
        let executable = module::executable(&sampled.sample)?;
        Some(executable.module.build_directory())
    }

    /// Whether no node was sampled.
    pub fn is_empty(&self) -> bool {
        self.0.nodes.is_empty()
    }
}

/// Builds a sample from the stacks that a node has copied by itself. The node has a pid if it runs
/// on this machine.
fn sample_from_copy(pid: Option<u32>, copy: ProcessStackCopy) -> Option<Sample> {
    match pid {
        Some(pid) => Sample::with_threads(pid, copy.threads).ok(),
        None => Sample::from_other_host(copy).ok(),
    }
}

/// Returns the path of the remote function that a thread of `node` is running, if any.
fn running_function<'a>(
    node: &'a str,
    thread: &'a Thread,
    functions: &'a RemoteFunctionPaths,
) -> Option<&'a str> {
    let function = if thread.runs_closure() {
        functions.closure_with_frames(node, &thread.frames)?
    } else {
        thread.outermost_remote_function(&functions.remote)?
    };

    // A remote function can start a thread that keeps running after the function has returned. So
    // the call must still be in flight, or the node's runtime must be on the thread's stack.
    let is_in_flight = functions
        .in_flight
        .iter()
        .any(|call| call.node == node && call.function == function);
    (is_in_flight || thread.is_in_own_module("node::")).then_some(function)
}
