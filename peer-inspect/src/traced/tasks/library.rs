//! All assumptions about the private types of tokio and other libraries: their type names and field names. Offsets come
//! from the debug information.

use addr2line::gimli;

use super::entries::Id;
use super::types::{Type, Types};
use crate::traced::actor::WaitKind;

/// The mangled path of the `poll` function in each task's vtable.
pub(super) const POLL: &str = "7runtime4task3raw4poll";

pub(super) const YIELD: &str = "tokio::task::yield_now";

/// The flag bits in a task's state word. They are hard-coded because the debug information contains no constants.
pub(super) const RUNNING: u64 = 1;
pub(super) const COMPLETE: u64 = 2;
pub(super) const NOTIFIED: u64 = 4;

/// Tokio's locks and bounded channels are built on this type.
const SEMAPHORE: &str = "tokio::sync::batch_semaphore::Semaphore";
/// Both ends of a `oneshot` channel point to a value of this type.
const ONESHOT: &str = "alloc::sync::ArcInner";
const HEADER: &str = "tokio::runtime::task::core::Header";
const RECEIVER: &str = "tokio::sync::mpsc::chan::Rx";
const CHANNEL: &str = "tokio::sync::mpsc::chan::Chan";
const SOCKET: &str = "tokio::net::tcp::stream::TcpStream";
const SOCKETS: [&str; 4] =
    [SOCKET, "tokio::net::tcp::listener::TcpListener", "std::net::tcp::TcpStream", "std::net::tcp::TcpListener"];
/// The type of the state shared by all streams of an HTTP/2 connection.
const MULTIPLEXER: &str = "h2::proto::streams::streams::Inner";

/// `ASYNC_CALL` is the type that stores the future of a remote function. `START_CALL` is the function that spawns the
/// task for that future.
const ASYNC_CALL: &str = "node::async_call::AsyncCall";
pub(super) const START_CALL: &str = "node::call::start::";

/// The lock types whose waiting threads sleep on a per-thread futex instead of a futex in the lock.
pub(in crate::traced) const PARKING_LOCKS: [&str; 2] = ["parking_lot::raw_", "dashmap::lock::RawRwLock"];
/// The synchronous channel types on which a sender can block.
pub(in crate::traced) const BOUNDED_CHANNELS: [&str; 4] = [
    "std::sync::mpmc::array::Channel",
    "std::sync::mpmc::zero::Channel",
    "crossbeam_channel::flavors::array::Channel",
    "crossbeam_channel::flavors::zero::Channel",
];

/// The offsets of the fields of a tokio task.
#[derive(Clone, Copy)]
pub(super) struct TaskLayout {
    pub(super) alignment: u64,
    pub(super) state: u64,
    pub(super) vtable: u64,
    /// The offset of the id of the runtime that owns the task. The id is zero in `spawn_blocking` tasks, and in the
    /// stale copies of a task that `spawn` leaves on a stack.
    pub(super) owner: u64,
    /// The offset of `poll` in the vtable.
    pub(super) poll: u64,
    /// The offset and type of the enum that stores the future while the task is alive.
    pub(super) stage: (u64, Id),
}

/// Why the tasks of a program cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unreadable {
    NoTypes,
    UnknownLayout,
}

impl TaskLayout {
    /// Returns the layout of the tasks whose `poll` function is at the address `poll`.
    pub(super) fn of(types: &mut Types, poll: u64) -> Result<Self, Unreadable> {
        let function = types.entries.at_address(poll).ok_or(Unreadable::NoTypes)?;
        let locals = types.entries.origin(function).below(3, &[gimli::DW_TAG_variable, gimli::DW_TAG_formal_parameter]);
        let missing = if locals.is_empty() { Unreadable::NoTypes } else { Unreadable::UnknownLayout };
        let of_local = |local| {
            let of = types.get(types.entries.origin(local).reference(gimli::DW_AT_type)?);
            let (_, cell) = types.behind(of, "tokio::runtime::task::core::Cell")?;
            let [state, vtable, owner] = ["state", "vtable", "owner_id"].map(|it| types.field(cell, &["header", it]));
            let functions = types.get(vtable?.1.target?);
            let stage = types.field(cell, &["core", "stage"])?;
            let (at, stage) = types.find(stage, &|it| it.member("Running").is_some())?;
            let (alignment, poll) = (cell.1.alignment.max(8), functions.member("poll")?.offset);
            Some(Self { alignment, state: state?.0, vtable: vtable?.0, owner: owner?.0, poll, stage: (at, stage.id) })
        };
        locals.into_iter().find_map(of_local).ok_or(missing)
    }
}

/// Describes how to get from a value to an address: read the pointer at the first offset, then add the second offset.
#[derive(Clone, Copy)]
pub(super) struct Route(pub(super) u64, pub(super) u64);

/// What a value of a known library type, such as a lock guard, reveals about the task that contains it.
#[derive(Clone, Copy)]
pub(super) enum Meaning {
    /// The task waits, perhaps for something that another task holds.
    Wait(WaitKind, Option<Route>),
    /// The task waits for a `JoinSet`. Applying each `Route` in turn gives the address of one task in the set.
    Children([Route; 3]),
    /// The task holds a lock guard, a semaphore permit, or the sender for a reply.
    Hold(Route),
    /// The task holds a channel receiver. `capacity` locates the semaphore of a bounded channel. The other fields
    /// locate the counts of sent messages, received messages and senders.
    Receiver { capacity: Option<Route>, sent: Route, received: Route, senders: Route },
    /// A TCP connection or a listener: the offset of its descriptor, and whether the task waits for it.
    Socket { descriptor: u64, is_awaited: bool },
    /// The task holds an HTTP/2 request. `multiplexer` locates the connection's shared state, and `id` is the offset of
    /// the stream id.
    Stream { multiplexer: Route, id: u64 },
    /// The task holds the state shared by all streams of an HTTP/2 connection.
    Multiplexer(Route),
}

/// The layout of a tokio channel's message queue: a linked list of blocks, each with the slots for a range of
/// positions.
#[derive(Clone, Copy)]
pub(super) struct Queue {
    /// `head` locates the pointer to the receiver's current block. `position` locates the position of the next message.
    /// Both start from the receiver.
    pub(super) head: Route,
    pub(super) position: Route,
    /// The offsets of a block's fields: its first position, the pointer to the next block, the bitmap of filled slots,
    /// and the slots.
    pub(super) start: u64,
    pub(super) next: u64,
    pub(super) filled: u64,
    pub(super) slots: u64,
    pub(super) slots_in_block: u64,
    pub(super) message: &'static Type,
}

impl Queue {
    /// Returns the queue layout, or `None` if the type is not a receiver or its messages are zero-sized.
    pub(super) fn of(types: &mut Types, receiver: &'static Type) -> Option<Self> {
        let (pointer, channel) = types.behind(Some(receiver).filter(|it| it.path == RECEIVER)?, CHANNEL)?;
        let [head, position] = ["head", "index"].map(|it| types.field(channel, &["rx_fields", it]));
        let (_, block) = types.behind(head?.1, "tokio::sync::mpsc::block::Block")?;
        let [start, next, filled, slots] =
            ["start_index", "next", "ready_slots", "values"].map(|it| types.field(block, &[it]));
        let parameters = types.entries.get(receiver.id)?.below(1, &[gimli::DW_TAG_template_type_parameter]);
        let message = types.get(parameters.first()?.reference(gimli::DW_AT_type)?);
        Some(Self {
            head: Route(pointer, head?.0),
            position: Route(pointer, position?.0),
            start: start?.0,
            next: next?.0,
            filled: filled?.0,
            slots: slots?.0,
            slots_in_block: slots?.1.size.checked_div(message.size).filter(|count| *count <= 64)?,
            message,
        })
    }
}

fn route(types: &mut Types, of: &'static Type, path: &str, fields: &[&str]) -> Option<Route> {
    let (pointer, part) = types.behind(of, path)?;
    let (offset, field) = types.field(part, fields)?;
    // If the field is an `Option` of a value that contains pointers, one of these pointers also serves as the
    // discriminant, and is null for `None`. Use the offset of that pointer.
    Some(Route(pointer, offset + field.tag.map_or(0, |(tag, _)| tag)))
}

/// Returns what a task is waiting for when it awaits a value of this type.
pub(super) fn awaited(types: &mut Types, of: &'static Type) -> Option<Meaning> {
    let (kind, resource) = match of.path.as_str() {
        "tokio::sync::batch_semaphore::Acquire" => {
            return Some(Meaning::Wait(WaitKind::Permit, of.member("semaphore").map(|it| Route(it.offset, 0))));
        }
        "tokio::sync::oneshot::Receiver" => (WaitKind::Reply, Some(ONESHOT)),
        "tokio::runtime::task::join::JoinHandle" => (WaitKind::Join, Some(HEADER)),
        "tokio::task::join_set::JoinSet" => {
            let (pointer, lists) = types.behind(of, "tokio::util::idle_notified_set::ListsInner")?;
            let (at, head) = types.field(lists, &["idle", "head"])?;
            let (_, entry) = types.behind(head, "tokio::util::idle_notified_set::ListEntry")?;
            let (value, handle) = types.field(entry, &["value"])?;
            return Some(Meaning::Children([Route(pointer, at), Route(0, value), route(types, handle, HEADER, &[])?]));
        }
        "tokio::sync::notify::Notified" => (WaitKind::Event, None),
        "tokio::time::sleep::Sleep" => (WaitKind::Timer, None),
        "futures_util::lock::mutex::MutexLockFuture" => (WaitKind::Lock, None),
        "tokio::io::poll_evented::PollEvented" => (WaitKind::Io, None),
        SOCKET => return Some(Meaning::Socket { descriptor: descriptor(types, of)?, is_awaited: true }),
        RECEIVER | "tokio_util::sync::cancellation_token::WaitForCancellationFuture" => (WaitKind::Message, None),
        _ if of.is_async() => (of_function(&of.path).filter(|kind| kind.is_idle())?, None),
        _ => return None,
    };
    Some(Meaning::Wait(kind, resource.and_then(|path| route(types, of, path, &[]))))
}

/// Returns the kind of wait that the tokio async function at `path` performs.
pub(super) fn of_function(path: &str) -> Option<WaitKind> {
    let mut parts = path.strip_prefix("tokio::")?.split("::");
    match (parts.next()?, parts.next()?) {
        ("sync", "mutex" | "rwlock") => Some(WaitKind::Lock),
        ("sync", "semaphore") => Some(WaitKind::Permit),
        ("sync", "barrier") => Some(WaitKind::Event),
        ("sync", "mpsc") if path.contains("::send") || path.contains("::reserve") => Some(WaitKind::FullChannel),
        ("sync", "mpsc" | "broadcast" | "watch") | ("signal", _) => Some(WaitKind::Message),
        ("net", _) => Some(WaitKind::Io),
        ("time", "interval") => Some(WaitKind::Timer),
        _ => None,
    }
}

/// Returns which resource a task holds when it owns a value of this type.
pub(super) fn owned(types: &mut Types, of: &'static Type) -> Option<Meaning> {
    let is_guard = of.path.ends_with("Guard") || of.path.ends_with("SemaphorePermit");
    let held = match of.path.as_str() {
        path if is_guard && path.starts_with("tokio::sync::") => SEMAPHORE,
        path if is_guard && path.starts_with("std::sync::") => {
            // Prefer the `inner_lock` field: a read guard's first pointer leads to the protected data, which may
            // contain another lock.
            let lock = of.member("inner_lock").map(|lock| Route(lock.offset, 0));
            return lock.or_else(|| route(types, of, "std::sys::", &[])).map(Meaning::Hold);
        }
        path if is_guard && path.starts_with("lock_api::") => {
            return PARKING_LOCKS.iter().find_map(|lock| route(types, of, lock, &[])).map(Meaning::Hold);
        }
        "std::sync::mpmc::counter::Receiver" | "crossbeam_channel::counter::Receiver" => {
            return BOUNDED_CHANNELS.iter().find_map(|channel| route(types, of, channel, &[])).map(Meaning::Hold);
        }
        "h2::proto::streams::streams::OpaqueStreamRef" => {
            let (id, _) = types.field((0, of), &["key", "stream_id"])?;
            return Some(Meaning::Stream { multiplexer: route(types, of, MULTIPLEXER, &[])?, id });
        }
        "h2::proto::streams::streams::Streams" => return route(types, of, MULTIPLEXER, &[]).map(Meaning::Multiplexer),
        "tokio::sync::oneshot::Sender" => ONESHOT,
        RECEIVER => {
            let mut count = |fields| route(types, of, CHANNEL, fields);
            let (sent, received) = (count(&["tx", "tail_position"])?, count(&["rx_fields", "index"])?);
            let senders = count(&["tx_count"])?;
            return Some(Meaning::Receiver { capacity: route(types, of, SEMAPHORE, &[]), sent, received, senders });
        }
        path if SOCKETS.contains(&path) => {
            return Some(Meaning::Socket { descriptor: descriptor(types, of)?, is_awaited: false });
        }
        _ => return None,
    };
    route(types, of, held, &[]).map(Meaning::Hold)
}

fn descriptor(types: &mut Types, socket: &'static Type) -> Option<u64> {
    types.find((0, socket), &|it| it.name == "OwnedFd").map(|(offset, _)| offset)
}

/// Returns whether the methods of this type normally only borrow the value. For other types, a method may take `self`
/// and release the resources that the value holds.
pub(super) fn survives_calls(of: &Type) -> bool {
    let libraries = ["std::sync::", "tokio::sync::", "lock_api::", "crossbeam_channel::", "dashmap::"];
    of.target.is_some() || libraries.iter().any(|library| of.path.starts_with(library))
}

/// Returns whether this type is a "carrier": a hyper or h2 type that transports requests over a connection. A carrier
/// contains a socket or an HTTP/2 stream. It also contains either a request handler or the sender for a reply.
pub(super) fn is_carrier(of: &Type) -> bool {
    [
        "hyper::proto::h1::dispatch::Dispatcher",
        "hyper::proto::h2::server::H2Stream",
        "hyper::client::dispatch::SendWhen",
        "h2::proto::connection::Connection",
    ]
    .contains(&of.path.as_str())
}

/// Returns whether a trait object with this trait name may contain a future or a socket.
pub(super) fn is_polled(name: &str) -> bool {
    ["::Future", "::Stream", "::Body", "::Io", "::AsyncConnWithInfo", "::AsyncRead", "::AsyncWrite"]
        .iter()
        .any(|end| name.ends_with(end))
}

/// Returns whether the futures inside a value of this type are request handlers.
pub(super) fn has_handlers(of: &Type) -> bool {
    ["hyper::proto::h1::dispatch::Server", "hyper::proto::h2::server::H2Stream"].contains(&of.path.as_str())
}

/// Returns whether the target of this pointer belongs to the task that holds the pointer. Only such pointers are
/// followed.
pub(super) fn is_followed(pointer: &Type) -> bool {
    let unique = ["alloc::boxed::Box<", "&mut ", "*mut futures_util::stream::futures_unordered::task::Task<"];
    // Follow shared pointers to sockets too, because the read and write halves of a connection share the socket.
    let shared = pointer.name.trim_start_matches('&').trim_start_matches("*const alloc::sync::ArcInner<");
    let is_socket = SOCKETS.iter().any(|socket| shared.starts_with(socket));
    unique.iter().any(|start| pointer.name.starts_with(start))
        || is_socket
        || peer_base::diag::own_code::starts_with(shared.trim_start_matches("alloc::sync::Arc<"), ASYNC_CALL)
        || shared.starts_with("tokio::io::split::Inner<")
}

/// Returns whether a field is irrelevant to what its future waits for.
pub(super) fn is_skipped(of: &Type, field: &str) -> bool {
    matches!(
        (of.path.as_str(), field),
        ("tokio::runtime::task::core::Stage", "Finished")
            | ("futures_util::stream::futures_unordered::task::Task", "next_ready_to_run")
    )
}
