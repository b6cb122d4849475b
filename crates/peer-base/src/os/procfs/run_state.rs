//! Whether a thread runs at this moment.

/// The scheduling state of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// The thread runs, or waits for a processor.
    Runnable,
    /// The thread is blocked in a system call that a signal can interrupt.
    Sleeping,
    /// The thread is in an uninterruptible wait in the kernel, such as for disk I/O.
    Uninterruptible,
    /// The thread is stopped for its tracer. That hides whether it was asleep.
    Traced,
    /// A signal has stopped the untraced thread.
    Stopped,
    Ended,
    /// A state that only the kernel's own threads have.
    Other,
}

impl RunState {
    /// Decodes the letter that `ps` shows.
    pub(super) fn from_letter(letter: u8) -> Self {
        match letter {
            b'R' => Self::Runnable,
            b'S' => Self::Sleeping,
            b'D' => Self::Uninterruptible,
            b't' => Self::Traced,
            b'T' => Self::Stopped,
            b'Z' | b'X' => Self::Ended,
            _ => Self::Other,
        }
    }

    /// Whether the thread is known not to run until something wakes it.
    ///
    /// A traced thread does not count, because its stop hides whether it was running.
    pub fn is_asleep(self) -> bool {
        !matches!(self, Self::Runnable | Self::Traced)
    }
}
