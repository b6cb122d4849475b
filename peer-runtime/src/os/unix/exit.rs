//! The end of this process.

/// Ends the process at once: no destructor, no `atexit` handler, nothing that could block.
pub(crate) fn exit_now(status: i32) -> ! {
    // SAFETY: `_exit` takes any status, and does not return.
    unsafe { libc::_exit(status) }
}

/// Runs `run` when main returns or the process calls `exit`; also in a forked child that does.
pub(crate) fn at_exit(run: extern "C" fn()) {
    // SAFETY: a function without arguments, which lives as long as the process. Without memory it is not registered.
    let _ = unsafe { libc::atexit(run) };
}
