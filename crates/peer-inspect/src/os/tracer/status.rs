//! What a tracing thread knows about a process, and shares with other threads.

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TracingStatus {
    /// Whether a signal has stopped the process. Only the tracer can tell, because `/proc` shows
    /// the same state for every kind of stop of a traced process.
    pub(crate) is_stopped: bool,
    /// Whether any thread has run untraced for a while. If so, the tracer may have missed a signal.
    pub(crate) has_gaps: bool,
    /// The most serious side effect that tracing has had.
    pub(crate) side_effect: Option<SideEffect>,
}

/// A side effect of tracing on a process. The variants are ordered from the least to the most
/// serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SideEffect {
    /// The process received this signal, which it ignores. Without a tracer, the kernel would have
    /// discarded the signal.
    IgnoredSignal(i32),
    /// A thread handled so many faults that the tracer detached from it for a while.
    ManyFaults,
    /// A system call was interrupted, and the tracer could not hide that.
    InterruptedCall,
    /// Another thread of this process called `waitpid` for any child, and consumed a stop that was
    /// meant for the tracer.
    ForeignWait,
}
