//! Settings and counters of this process.

use std::ffi::{CStr, c_int, c_void};
use std::fs;

use rustix::process::{PTracer, set_ptracer};

unsafe extern "C" {
    /// Of the GNU C library.
    fn on_exit(run: extern "C" fn(c_int, *mut c_void), argument: *mut c_void) -> c_int;
}

/// Runs `run` with the exit status when main returns or the process calls `exit`.
pub(crate) fn at_exit_with(run: extern "C" fn(c_int, *mut c_void)) {
    // SAFETY: a function that lives as long as the process; the C library only passes the pointer on.
    let _ = unsafe { on_exit(run, std::ptr::null_mut()) };
}

/// Sets the name that `ps` shows. Call it on the first thread.
pub(crate) fn set_process_name(name: &CStr) {
    // The kernel truncates the name, and cannot refuse it.
    let _ = rustix::thread::set_name(name);
}

/// Lets any process of this user attach. Returns the name of the usual debugger.
pub(crate) fn allow_debugger() -> &'static str {
    // Some kernels only let ancestors trace a process. Fails on the others.
    let _ = set_ptracer(PTracer::Any);
    "gdb"
}

/// With autogroups, each session has one share of the processors. This sets its weight.
pub(crate) fn set_session_priority(nice: i32) {
    // Often fails for lack of permission.
    let _ = fs::write("/proc/self/autogroup", nice.to_string());
}
