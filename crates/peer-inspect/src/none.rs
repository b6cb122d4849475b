//! Stand-ins for builds that cannot inspect processes. They have the interface of `traced`, and
//! report nothing.

use std::pin::Pin;
use std::time::Instant;

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::file_lock::{FileLockWait, TestProcesses};
use peer_base::diag::hang::HangEvidence;
use peer_base::diag::node_id::NodeId;
use peer_base::diag::trace::UserTrace;
use peer_base::os::crash_notice::CrashNotice;
use peer_base::os::stack_copy::ProcessStackCopy;

use super::core_dump::{CoreDump, CrashingFrame};
use super::view::{InspectionBudget, NodeStacks, RemoteFunctionPaths, ReplyBatch};

/// A stand-in for the stacks of several nodes. It is always empty.
#[derive(Clone, Debug, Default)]
pub struct Stacks;

impl Stacks {
    /// Returns an empty value without sampling the nodes.
    pub fn sample(
        _: Vec<(NodeId, Option<u32>)>,
        _: &TestProcesses,
        _: impl Fn(&str) -> Option<ProcessStackCopy>,
    ) -> Self {
        Self
    }

    /// Returns no threads or tasks.
    pub fn nodes(&self) -> Vec<NodeStacks> {
        Vec::new()
    }

    /// Returns `None`, because the build directory of a node is unknown.
    pub fn build_directory(&self, _: &str) -> Option<&'static str> {
        None
    }

    /// Returns `true`, because no node was sampled.
    pub fn is_empty(&self) -> bool {
        true
    }

    /// Does nothing, because this build cannot read tasks.
    pub fn inspect(
        &self,
        _: Option<Instant>,
        _: Instant,
        _: InspectionBudget,
        _: &RemoteFunctionPaths,
    ) {
    }

    /// Returns no evidence of a hang.
    pub fn hang(&self) -> HangEvidence {
        HangEvidence::default()
    }

    /// Returns no connections.
    pub fn connections(&self) -> &[super::view::ObservedConnection] {
        &[]
    }

    /// Returns no running destructors.
    pub fn destructors(&self) -> Vec<UserTrace> {
        Vec::new()
    }

    /// Returns no running remote functions.
    pub fn running(&self, _: &RemoteFunctionPaths) -> Vec<(String, String, UserTrace)> {
        Vec::new()
    }
}

/// Returns no waits, because this build cannot read the system calls of threads.
pub fn file_lock_waits(_: &TestProcesses) -> Vec<FileLockWait> {
    Vec::new()
}

/// Returns `false`, for the same reason.
pub fn is_own_lock_awaited(_: &TestProcesses) -> bool {
    false
}

/// A stand-in for the threads of a process at one moment. No function returns one.
#[derive(Debug)]
pub struct Sample(());

/// Returns `None`, because this build cannot copy the stack of a crashing thread.
pub fn sample_crash(_: u32, _: CrashNotice) -> Option<Sample> {
    None
}

/// Returns an empty crash report.
pub fn describe_crash(_: &Sample) -> CrashReport {
    CrashReport::default()
}

/// Returns `None`, because this build cannot unwind a stack.
pub fn describe_core(_: &CoreDump) -> Option<CrashReport> {
    None
}

/// Returns `None`, for the same reason.
pub fn find_crashing_frame(_: &CoreDump) -> Option<CrashingFrame> {
    None
}

/// A stand-in for a copy of the calling thread's stack.
#[derive(Debug)]
pub struct OwnStack;

impl OwnStack {
    /// Returns a value without copying the stack.
    pub fn take() -> Self {
        Self
    }

    /// Returns `None`, because the source location is unknown.
    pub fn trace(self) -> Option<UserTrace> {
        None
    }
}

/// A stand-in for a copy of a blocked thread's stack.
#[derive(Debug)]
pub struct BlockedStack;

impl BlockedStack {
    /// Returns a value without copying the stack.
    pub fn take(_: u32) -> Self {
        Self
    }

    /// Returns `None`, because the source location is unknown.
    pub fn describe_location(&self) -> Option<String> {
        None
    }
}

/// A stand-in for a suspended future of this process.
#[derive(Clone, Copy, Debug)]
pub struct OwnFuture;

impl OwnFuture {
    /// Returns a value that stands for the future.
    pub fn at<T>(_: &Pin<Box<dyn Future<Output = T>>>) -> Self {
        Self
    }

    /// Returns `None`, because the source location is unknown.
    pub fn trace(self) -> Option<UserTrace> {
        None
    }
}

/// A stand-in for a thread of this process.
#[derive(Clone, Copy, Debug)]
pub struct OwnThread;

impl OwnThread {
    /// Returns a value that stands for the calling thread.
    pub fn current() -> Self {
        Self
    }

    /// Returns `None`, because the source location is unknown.
    pub fn trace(self) -> Option<UserTrace> {
        None
    }

    /// Returns `None`, because the source location is unknown.
    pub fn trace_wait(self) -> Option<UserTrace> {
        None
    }
}

/// A stand-in for the monitor that watches a test's connections to its nodes.
#[derive(Debug)]
pub struct Watch;

impl Watch {
    /// Returns a watch that samples nothing.
    pub fn start(_: impl Fn() -> Vec<u32> + Send + Sync + 'static) -> Self {
        Self
    }
}

/// Returns `None`, because the source location of the main thread is unknown.
pub fn locate_main_thread(_: u32) -> Option<String> {
    None
}

/// Returns `false`, because this build could not find out where a node hangs.
pub fn may_hang(_: &[u32]) -> bool {
    false
}

/// Does nothing, because this build does not watch connections.
pub fn count_replies() {}

/// Returns no replies.
pub fn replies(_: &[u32], _: &[u16]) -> Vec<ReplyBatch> {
    Vec::new()
}
