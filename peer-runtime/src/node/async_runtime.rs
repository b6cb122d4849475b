//! The runtime of async functions. It starts with the first one.

use std::sync::OnceLock;

use tokio::runtime::Runtime;

use crate::os;
use crate::util::threads::CALL_STACK;

/// The most blocking threads. They run calls that arrive by distribution, and no call may have to wait for another one.
const BLOCKING: usize = 1 << 20;

static RUNTIME: OnceLock<Result<Runtime, String>> = OnceLock::new();

/// The runtime, if it has started.
pub(super) fn started() -> Option<&'static Runtime> {
    RUNTIME.get()?.as_ref().ok()
}

/// The runtime, or the reason why it cannot start.
pub(super) fn get() -> Result<&'static Runtime, String> {
    let built = RUNTIME.get_or_init(|| {
        tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .thread_name("peer-node")
            .thread_stack_size(CALL_STACK)
            .max_blocking_threads(BLOCKING)
            .on_thread_start(os::watch_this_thread)
            .build()
            .map_err(|error| format!("the node cannot start a tokio runtime: {error}"))
    });
    built.as_ref().map_err(String::clone)
}
