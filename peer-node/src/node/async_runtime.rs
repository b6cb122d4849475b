//! The tokio runtime for a node's async functions. It starts on first use.

use std::sync::OnceLock;

use peer_base::os;
use peer_base::util::threads::CALL_STACK_SIZE;
use tokio::runtime::Runtime;

/// The maximum number of blocking threads. These threads run the calls that other nodes make
/// through Erlang distribution. The limit is so high that no call has to wait for a thread.
const MAX_BLOCKING_THREADS: usize = 1 << 20;

static RUNTIME: OnceLock<Result<Runtime, String>> = OnceLock::new();

/// The runtime, if it has started.
pub(super) fn get_if_started() -> Option<&'static Runtime> {
    RUNTIME.get()?.as_ref().ok()
}

/// The runtime, or the reason why it cannot start.
pub(super) fn get_or_start() -> Result<&'static Runtime, String> {
    let built = RUNTIME.get_or_init(|| {
        tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .thread_name("peer-node")
            .thread_stack_size(CALL_STACK_SIZE)
            .max_blocking_threads(MAX_BLOCKING_THREADS)
            // The crash handler needs a stack of its own to report a stack overflow.
            .on_thread_start(os::install_signal_stack)
            .build()
            .map_err(|error| format!("the node cannot start a tokio runtime: {error}"))
    });
    built.as_ref().map_err(String::clone)
}
