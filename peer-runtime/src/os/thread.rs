//! Identifies the calling thread by a mark that it inherits from the thread that started it.

/// A mark on a thread. All threads that a marked thread starts afterwards inherit the mark.
///
/// The mark is stored in the thread's timer slack, a Linux attribute that new threads inherit. A marked thread's slack
/// is 1 ns longer than the main thread's, which does not delay any timer noticeably.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux can mark a thread"))]
pub(crate) struct Mark(std::num::NonZeroU64);

#[cfg(target_os = "linux")]
impl Mark {
    /// Creates a mark that the calling thread does not have yet. Returns `None` if threads cannot be marked on this
    /// system.
    pub(crate) fn new() -> Option<Self> {
        // A real-time thread has a timer slack of 0, which cannot be changed, so it cannot be marked.
        let slack = std::num::NonZeroU64::new(rustix::thread::current_timer_slack().ok()?)?;
        slack.checked_add(1).map(Self)
    }

    pub(crate) fn set(self) {
        // This call cannot fail, because the kernel accepts every slack value.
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
