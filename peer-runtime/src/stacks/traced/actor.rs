//! What threads and tasks have in common: where they are, what they wait for, and what they hold.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::place;
use crate::diag::node_id::NodeId;
use crate::diag::stack_frame::StackFrame;
pub(super) use crate::stacks::hang::WaitKind;
use crate::stacks::hang::{Link, Party, State};

/// How many threads and tasks of a node have each value of [`Actor::spawned`], including those that were running.
pub(super) type Spawned = BTreeMap<u64, usize>;

/// A thread that runs the user's code, a branch of a task, or a library's future that carries requests over a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Actor {
    pub(super) is_thread: bool,
    /// The user's frames, innermost first, after the function that the innermost one called. Empty for a library's future.
    pub(super) frames: Arc<[StackFrame]>,
    /// A `select!` has several. Timers are listed only if there is no other wait.
    pub(super) waits: Vec<Wait>,
    pub(super) holds: Vec<Holding>,
    /// Whether a timer around its wait will end it.
    pub(super) has_timeout: bool,
    /// Whether it handles a request of an HTTP or gRPC server.
    pub(super) is_handler: bool,
    /// Whether it is a thread that polls a task.
    pub(super) is_in_runtime: bool,
    /// The code that was spawned. It is equal in all processes of one executable, and 0 for the threads of a runtime and
    /// for remote functions.
    pub(super) spawned: u64,
    pub(super) progress: Progress,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    /// It was not seen to move.
    #[default]
    None,
    Moves,
    /// It has not waited for a long time.
    Spins,
    /// It has not returned to its runtime for a long time.
    BlocksRuntime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    pub(super) kind: WaitKind,
    /// For a `JoinSet`, one of its tasks.
    pub(super) resource: Option<Resource>,
}

/// Something in a node that one actor has, and another one may wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    /// The address of a lock, a channel or a task.
    Memory(u64),
    /// The id of a thread, whose end another one may wait for.
    Thread(u64),
    /// The descriptor of a TCP connection or a listener.
    Socket(u64),
    /// A request of HTTP/2: the address of its [`Holding::Multiplexer`], and its stream id.
    Stream(u64, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holding {
    Sure(Resource),
    /// This address is on the stack of the thread. It may be left over from an earlier call.
    Guess(u64),
    /// A message in its channel holds this address: the sender of a reply, for example.
    Queued(u64),
    /// The address of what the streams of an HTTP/2 connection share. The same actor has the socket.
    Multiplexer(u64),
    /// The receiver of a channel that has messages, and how many it has received.
    UnreadMessages {
        received: u64,
    },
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

    /// The address of the lock, the channel or the task of that wait.
    pub(super) fn awaited_address(&self) -> Option<u64> {
        if let Resource::Memory(address) = self.wait()?.resource? { Some(address) } else { None }
    }

    pub(super) fn waits_for(&self, kind: WaitKind) -> bool {
        self.waits.iter().any(|wait| wait.kind == kind)
    }

    pub(super) fn is_contended(&self) -> bool {
        self.wait().is_some_and(|wait| wait.kind.is_contention())
    }

    /// Whether it has not moved, while messages wait in its channel and it waits for something else.
    pub(super) fn leaves_messages(&self) -> bool {
        let has_unread = self.holds.iter().any(|held| matches!(held, Holding::UnreadMessages { .. }));
        has_unread && self.progress == Progress::None && !self.waits_for(WaitKind::Message)
    }

    /// Whether it waits, or blocks, and was not seen to move.
    pub(super) fn is_still(&self) -> bool {
        matches!(self.progress, Progress::None | Progress::BlocksRuntime)
    }

    pub(super) fn state(&self) -> State {
        match self.progress {
            Progress::Spins => State::Spins,
            Progress::BlocksRuntime => State::BlocksRuntime,
            Progress::Moves => State::Moves,
            Progress::None => State::Waits(self.wait().map(|wait| wait.kind)),
        }
    }

    /// The actor as a report shows it. `None` for the future of a library.
    pub(super) fn party(&self, node: &NodeId, link: Option<Link>) -> Option<Party> {
        let trace = place::trace(&self.frames)?;
        Some(Party { node: node.clone(), is_thread: self.is_thread, trace, state: self.state(), link })
    }

    pub(super) fn is_in_block_on(&self) -> bool {
        self.frames.first().is_some_and(|callee| callee.function.contains("block_on"))
    }

    pub(super) fn innermost(&self) -> Option<&StackFrame> {
        self.frames.iter().find(|frame| frame.is_of_user())
    }

    /// What it is known to hold.
    pub(super) fn resources(&self) -> impl Iterator<Item = Resource> {
        self.holds.iter().filter_map(|held| if let Holding::Sure(resource) = held { Some(*resource) } else { None })
    }
}
