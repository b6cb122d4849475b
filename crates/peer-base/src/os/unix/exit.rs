//! Functions for exiting this process and registering exit handlers.

/// Ends the process at once: no destructor, no `atexit` handler, nothing that could block.
pub fn exit_now(status: i32) -> ! {
    // SAFETY: `_exit` takes any status, and does not return.
    unsafe { libc::_exit(status) }
}

/// Runs `handler` when `main` returns or the process calls `exit`. Forked children inherit it.
pub fn at_exit(handler: extern "C" fn()) {
    // SAFETY: `handler` takes no arguments, and lives as long as the process. Registration fails
    // only if memory is exhausted.
    let _ = unsafe { libc::atexit(handler) };
}
