//! What threads and tasks have in common: where they are, what they wait for, and what they hold.

use std::sync::Arc;

use crate::diag::stack_frame::StackFrame;

/// A thread that runs the user's code, or a branch of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Actor {
    pub(super) is_thread: bool,
    /// The user's frames, innermost first, after the function that the innermost one called.
    pub(super) frames: Arc<[StackFrame]>,
    /// A `select!` has several.
    pub(super) waits: Vec<Wait>,
    pub(super) holds: Vec<Holding>,
    /// Whether a timer around its wait will end it.
    pub(super) has_timeout: bool,
    /// Whether it handles a request of an HTTP or gRPC server.
    pub(super) is_handler: bool,
    /// Whether it has a connection that it does not read, from the test or from a client that has hung up.
    pub(super) neglects_client: bool,
    /// Whether it is a thread that polls a task.
    pub(super) is_in_runtime: bool,
    pub(super) progress: Progress,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Progress {
    /// It was not seen to move.
    #[default]
    None,
    Moves,
    /// It never waited.
    Spins,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    pub(super) kind: WaitKind,
    /// The address of the lock, the channel or the task.
    pub(super) resource: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitKind {
    Lock,
    FullChannel,
    Permit,
    Reply,
    Join,
    /// Any task of a `JoinSet`. The resource is one of them.
    JoinAny,
    /// A `Notify`, a condition variable or a barrier.
    Event,
    Message,
    Io,
    Timer,
}

impl WaitKind {
    /// Whether a server waits like this when it has no work.
    pub(super) fn is_idle(self) -> bool {
        matches!(self, Self::Message | Self::Io | Self::Timer)
    }

    /// Whether such a wait is short in a healthy server.
    pub(super) fn is_contention(self) -> bool {
        matches!(self, Self::Lock | Self::FullChannel | Self::Permit)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holding {
    /// What a [`Wait`] with this address waits for.
    Resource(u64),
    /// The receiver of a channel that has messages, and how many it has received.
    UnreadMessages { received: u64 },
    /// The descriptor of a connection that no task reads.
    UnreadSocket(u64),
}

impl Actor {
    pub(super) fn kind(&self) -> &'static str {
        if self.is_thread { "thread" } else { "task" }
    }

    /// The wait that says most.
    pub(super) fn wait(&self) -> Option<Wait> {
        match self.waits[..] {
            [only] => Some(only),
            _ => self.waits.iter().copied().find(|wait| wait.kind.is_contention()),
        }
    }

    pub(super) fn waits_for(&self, kind: WaitKind) -> bool {
        self.waits.iter().any(|wait| wait.kind == kind)
    }

    pub(super) fn has_unread_messages(&self) -> bool {
        self.holds.iter().any(|held| matches!(held, Holding::UnreadMessages { .. }))
    }

    /// Whether it is a suspect unless it moves.
    pub(super) fn is_notable(&self) -> bool {
        let is_contended = self.wait().is_some_and(|wait| wait.kind.is_contention());
        is_contended || self.is_handler || self.neglects_client || self.is_in_runtime || self.has_unread_messages()
    }

    pub(super) fn is_in_block_on(&self) -> bool {
        self.frames.first().is_some_and(|callee| callee.function.contains("block_on"))
    }

    pub(super) fn innermost(&self) -> Option<&StackFrame> {
        self.frames.iter().find(|frame| frame.is_of_user())
    }

    pub(super) fn resources(&self) -> impl Iterator<Item = u64> {
        self.holds.iter().filter_map(|held| if let Holding::Resource(address) = held { Some(*address) } else { None })
    }
}
