//! Identifies the calling thread by the functions on its stack, and by a mark that it inherits from the thread that
//! started it.

use std::ffi::{c_int, c_void};

pub(crate) use super::functions::Functions;

// The unwinder that the standard library links.
unsafe extern "C" {
    fn _Unwind_Backtrace(visit: unsafe extern "C" fn(*mut c_void, *mut c_void) -> c_int, data: *mut c_void) -> c_int;
    fn _Unwind_GetIP(frame: *mut c_void) -> usize;
}

/// The return addresses of the calling thread, innermost first. Reads no debug information.
pub(crate) fn callers() -> Vec<usize> {
    unsafe extern "C" fn visit(frame: *mut c_void, found: *mut c_void) -> c_int {
        // SAFETY: the unwinder passes a valid frame, and the pointer that `callers` gave it.
        unsafe { (*found.cast::<Vec<usize>>()).push(_Unwind_GetIP(frame)) };
        0
    }
    let mut found = Vec::<usize>::new();
    // SAFETY: `found` outlives the call, which runs `visit` on this thread.
    unsafe { _Unwind_Backtrace(visit, (&raw mut found).cast()) };
    found
}

/// A mark on a thread. All threads that a marked thread starts afterwards inherit the mark.
///
/// The mark is a timer slack that is 1 ns longer than the main thread's. This does not delay any timer noticeably.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark(std::num::NonZeroU64);

#[cfg(target_os = "linux")]
impl Mark {
    /// A mark that the calling thread does not have. `None` if this system has no marks.
    pub(crate) fn new() -> Option<Self> {
        // A real-time thread has a timer slack of 0, which cannot be changed, so it cannot be marked.
        let slack = std::num::NonZeroU64::new(rustix::thread::current_timer_slack().ok()?)?;
        slack.checked_add(1).map(Self)
    }

    pub(crate) fn set(self) {
        // The kernel accepts every value.
        let _ = rustix::thread::set_current_timer_slack(Some(self.0));
    }

    pub(crate) fn is_set(self) -> bool {
        rustix::thread::current_timer_slack() == Ok(self.0.get())
    }
}

#[cfg(not(target_os = "linux"))]
impl Mark {
    pub(crate) fn new() -> Option<Self> {
        None
    }

    pub(crate) fn set(self) {}

    pub(crate) fn is_set(self) -> bool {
        false
    }
}
