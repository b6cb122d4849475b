//! One crash state, as a recovery check receives it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_node::diag::error::{DetailedKind, Error, FailedOperation};
use peer_runtime::facade::peers::NetworkChoice;
use peer_runtime::facade::scope::Scope;
use peer_runtime::{Start, StartOptions};

use super::workload_node::WorkloadNode;

/// What a disk may hold after a power loss, in a directory of its own. An
/// [`Exploration`](super::Exploration) passes it to its check. Needs the feature `faults`.
///
/// ```no_run
/// use peer::{exploration::CrashState, prelude::*};
/// # fn keys() -> Vec<u64> { Vec::new() }
/// async fn check(state: CrashState<u64>) -> peer::Result {
///     let stored = state.start().await?.call(keys, ()).await?;
///     assert!(state.acknowledged().iter().all(|key| stored.contains(key)));
///     Ok(())
/// }
/// ```
pub struct CrashState<T> {
    pub(super) acknowledged: Vec<T>,
    pub(super) context: Arc<CheckContext>,
}

/// The scope and the directory in which one check runs.
pub(super) struct CheckContext {
    pub(super) scope: Scope,
    /// The name of the peer that recovers the state. `directory` is the directory of that name in
    /// `scope`.
    pub(super) name: String,
    pub(super) directory: PathBuf,
    pub(super) workload_node: Arc<WorkloadNode>,
    /// Whether the check has started a process on the state, or has asked for its directory.
    pub(super) is_used: AtomicBool,
}

impl<T> CrashState<T> {
    /// Returns the values that the workload had [recorded](super::Acks::record) before the power
    /// loss, oldest first. The state may also contain writes that were not yet acknowledged.
    pub fn acknowledged(&self) -> &[T] {
        &self.acknowledged
    }

    /// Returns the directory with the files of this state. The check may change them.
    pub fn directory(&self) -> &Path {
        self.context.is_used.store(true, Ordering::Relaxed);
        &self.context.directory
    }

    /// Starts a fresh process in the [`directory`](Self::directory), with the options of the
    /// workload's node. The process ends with the check. The test's `each` function does not run
    /// for it.
    ///
    /// Two servers with the same options would use the same ports. So the checks run one at a time
    /// if the options have `ready`, `ports`, `exec` or `erlang`, or if they contain the path of the
    /// node's directory. That path then leads to this state. To check a server in parallel, use
    /// [`start_with`](Self::start_with).
    ///
    /// # Errors
    /// The same errors as [`start`](peer_runtime::start).
    pub fn start(&self) -> Start {
        let context = &self.context;
        match context.workload_node.prepare_start(&context.directory) {
            Ok(options) => self.start_with(options),
            Err(error) => {
                let what = format!("cannot link the node's directory to the crash state: {error}");
                Start::failed(Error::new(DetailedKind::Io, FailedOperation::Start, what))
            }
        }
    }

    /// Like [`start`](Self::start), but with other options, such as a port from
    /// [`free_port`](peer_runtime::free_port) or a repair tool. One such process can run at a time
    /// for each state. It gets its name and its disk from the state, and is outside the test's
    /// network unless the options name an endpoint.
    pub fn start_with(&self, options: impl Into<StartOptions>) -> Start {
        let mut options = options.into().name(&self.context.name).disk(true);
        // Without the option `network`, the process would join the network of the test.
        if options.network == NetworkChoice::Inherit {
            options.network = NetworkChoice::Outside;
        }

        let context = Arc::clone(&self.context);
        let start = context.scope.start_with_label(options, "recovery");
        Start::new(async move {
            context.is_used.store(true, Ordering::Relaxed);
            start.await
        })
    }
}

impl<T: fmt::Debug> fmt::Debug for CrashState<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashState")
            .field("directory", &self.context.directory)
            .field("acknowledged", &self.acknowledged)
            .finish()
    }
}
