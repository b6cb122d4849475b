//! What the types of tokio and other libraries mean for the task that contains them. Offsets come
//! from the debug information, and the names inside tokio, hyper and h2 from
//! [`peer_base::diag::libraries`].

use addr2line::gimli;
use peer_base::diag::libraries::{
    EvidenceLoss, UnrecognisedItem, h2, hyper, matches_pattern, tokio,
};

use super::entries::Id;
use super::types::{Type, Types};
use crate::traced::actor::WaitKind;

const SOCKETS: [&str; 4] = [
    tokio::TCP_STREAM,
    tokio::TCP_LISTENER,
    "std::net::tcp::TcpStream",
    "std::net::tcp::TcpListener",
];

/// `ASYNC_CALL` is the type that stores the future of a remote function. `START_CALL` is the
/// function that spawns the task for that future.
const ASYNC_CALL: &str = "node::async_call::AsyncCall";
pub(super) const START_CALL: &str = "node::call::start::";

/// The lock types whose waiting threads sleep on a per-thread futex instead of a futex in the lock.
pub(in crate::traced) const PARKING_LOCKS: [&str; 2] =
    ["parking_lot::raw_", "dashmap::lock::RawRwLock"];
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
    /// The offset of the id of the runtime that owns the task. The id is zero in `spawn_blocking`
    /// tasks, and in the stale copies of a task that `spawn` leaves on a stack.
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
        let locals = types
            .entries
            .origin(function)
            .below(3, &[gimli::DW_TAG_variable, gimli::DW_TAG_formal_parameter]);
        let missing = if locals.is_empty() {
            Unreadable::NoTypes
        } else {
            Unreadable::UnknownLayout
        };
        let of_local = |local| {
            let of = types.get(types.entries.origin(local).reference(gimli::DW_AT_type)?);
            let (_, cell) = types.behind(of, tokio::CELL)?;
            let [state, vtable, owner, stage] = [
                tokio::CELL_STATE,
                tokio::CELL_VTABLE,
                tokio::CELL_OWNER,
                tokio::CELL_STAGE,
            ]
            .map(|it| types.field(cell, it));
            let functions = types.get(vtable?.1.target?);
            let (at, stage) = types.find(stage?, &|it| it.member(tokio::STAGE_FUTURE).is_some())?;
            let (alignment, poll) = (
                cell.1.alignment.max(8),
                functions.member(tokio::VTABLE_POLL)?.offset,
            );
            Some(Self {
                alignment,
                state: state?.0,
                vtable: vtable?.0,
                owner: owner?.0,
                poll,
                stage: (at, stage.id),
            })
        };
        locals.into_iter().find_map(of_local).ok_or(missing)
    }
}

/// Describes how to get from a value to an address: read the pointer at the first offset, then add
/// the second offset.
#[derive(Clone, Copy)]
pub(super) struct Route(pub(super) u64, pub(super) u64);

/// What a value of a known library type, such as a lock guard, reveals about the task that contains
/// it.
#[derive(Clone, Copy)]
pub(super) enum Meaning {
    /// The task waits, perhaps for something that another task holds.
    Wait(WaitKind, Option<Route>),
    /// The task waits for a `JoinSet`. Applying each `Route` in turn gives the address of one task
    /// in the set.
    Children([Route; 3]),
    /// The task holds a lock guard, a semaphore permit, or the sender for a reply.
    Hold(Route),
    /// The task holds a channel receiver. `capacity` locates the semaphore of a bounded channel.
    /// The other fields locate the counts of sent messages, received messages and senders.
    Receiver {
        capacity: Option<Route>,
        sent: Route,
        received: Route,
        senders: Route,
    },
    /// A TCP connection or a listener: the offset of its descriptor, and whether the task waits for
    /// it.
    Socket { descriptor: u64, is_awaited: bool },
    /// The task holds an HTTP/2 request. `multiplexer` locates the connection's shared state, and
    /// `id` is the offset of the stream id.
    Stream { multiplexer: Route, id: u64 },
    /// The task holds the state shared by all streams of an HTTP/2 connection.
    Multiplexer(Route),
}

/// The layout of a tokio channel's message queue: a linked list of blocks, each with the slots for
/// a range of positions.
#[derive(Clone, Copy)]
pub(super) struct Queue {
    /// `head` locates the pointer to the receiver's current block. `position` locates the position
    /// of the next message. Both start from the receiver.
    pub(super) head: Route,
    pub(super) position: Route,
    /// The offsets of a block's fields: its first position, the pointer to the next block, the
    /// bitmap of filled slots, and the slots.
    pub(super) start: u64,
    pub(super) next: u64,
    pub(super) filled: u64,
    pub(super) slots: u64,
    pub(super) slots_in_block: u64,
    pub(super) message: &'static Type,
}

impl Queue {
    /// Returns the queue layout, or `None` if the type is not a receiver or its messages are
    /// zero-sized.
    pub(super) fn of(types: &mut Types, receiver: &'static Type) -> Option<Self> {
        let receiver = Some(receiver).filter(|it| it.path == tokio::RECEIVER)?;
        let (head, position, block) =
            known(types, (tokio::CHANNEL, EvidenceLoss::Waits), |types| {
                let (pointer, channel) = types.behind(receiver, tokio::CHANNEL)?;
                let [head, position] = [tokio::CHANNEL_HEAD, tokio::CHANNEL_RECEIVED]
                    .map(|it| types.field(channel, it));
                Some((
                    Route(pointer, head?.0),
                    Route(pointer, position?.0),
                    head?.1,
                ))
            })?;
        let [start, next, filled, slots] =
            known(types, (tokio::BLOCK, EvidenceLoss::Waits), |types| {
                let (_, block) = types.behind(block, tokio::BLOCK)?;
                let [start, next, filled, slots] =
                    tokio::BLOCK_FIELDS.map(|it| types.field(block, &[it]));
                Some([start?, next?, filled?, slots?])
            })?;
        let parameters = types
            .entries
            .get(receiver.id)?
            .below(1, &[gimli::DW_TAG_template_type_parameter]);
        let message = types.get(parameters.first()?.reference(gimli::DW_AT_type)?);
        Some(Self {
            head,
            position,
            start: start.0,
            next: next.0,
            filled: filled.0,
            slots: slots.0,
            slots_in_block: slots
                .1
                .size
                .checked_div(message.size)
                .filter(|count| *count <= 64)?,
            message,
        })
    }
}

/// Reads a layout that every known version of a library has. If `read` fails, records that the type
/// `path` has changed.
fn known<T>(
    types: &mut Types,
    (path, loss): (&'static str, EvidenceLoss),
    read: impl FnOnce(&mut Types) -> Option<T>,
) -> Option<T> {
    let layout = read(types);
    if layout.is_none() {
        types.unrecognised.insert(UnrecognisedItem { loss, path });
    }
    layout
}

/// Returns the route from `of` to the value of tokio's type `path` that it always points to.
fn known_route(
    types: &mut Types,
    of: &'static Type,
    path: &'static str,
    fields: &[&str],
) -> Option<Route> {
    known(types, (path, EvidenceLoss::Waits), |types| {
        route(types, of, path, fields)
    })
}

/// Returns the route from either end of a `oneshot` channel to the state that both share.
fn oneshot(types: &mut Types, of: &'static Type) -> Option<Route> {
    known(types, (of.path.as_str(), EvidenceLoss::Waits), |types| {
        route(types, of, tokio::ONESHOT_SHARED, &[])
    })
}

pub(super) fn is_any(patterns: &[&str], path: &str) -> bool {
    patterns
        .iter()
        .any(|pattern| matches_pattern(pattern, path))
}

fn route(types: &mut Types, of: &'static Type, path: &str, fields: &[&str]) -> Option<Route> {
    let (pointer, part) = types.behind(of, path)?;
    let (offset, field) = types.field(part, fields)?;
    // If the field is an `Option` of a value that contains pointers, one of these pointers also
    // serves as the discriminant, and is null for `None`. Use the offset of that pointer.
    Some(Route(pointer, offset + field.tag.map_or(0, |(tag, _)| tag)))
}

/// Returns what a task is waiting for when it awaits a value of this type.
pub(super) fn awaited(types: &mut Types, of: &'static Type) -> Option<Meaning> {
    let (kind, resource) = match of.path.as_str() {
        tokio::ACQUIRE => {
            let semaphore = known(types, (tokio::ACQUIRE, EvidenceLoss::Waits), |_| {
                of.member(tokio::ACQUIRE_SEMAPHORE)
            });
            (WaitKind::Permit, semaphore.map(|it| Route(it.offset, 0)))
        }
        tokio::ONESHOT_RECEIVER => (WaitKind::Reply, oneshot(types, of)),
        tokio::POLL_EVENTED => (WaitKind::Io, None),
        "futures_util::lock::mutex::MutexLockFuture" => (WaitKind::Lock, None),
        tokio::RECEIVER | "tokio_util::sync::cancellation_token::WaitForCancellationFuture" => {
            (WaitKind::Message, None)
        }
        path if !path.starts_with(tokio::PATH_PREFIX) => return None,
        path if matches_pattern(tokio::JOIN_HANDLE, path) => {
            (WaitKind::Join, known_route(types, of, tokio::HEADER, &[]))
        }
        path if matches_pattern(tokio::JOIN_SET, path) => return children(types, of),
        path if matches_pattern(tokio::NOTIFIED_FUTURE, path) => (WaitKind::Event, None),
        path if matches_pattern(tokio::SLEEP, path) => (WaitKind::Timer, None),
        path if matches_pattern(tokio::TCP_STREAM, path) => {
            return Some(Meaning::Socket {
                descriptor: descriptor(types, of)?,
                is_awaited: true,
            });
        }
        path if of.is_async() => (of_function(path).filter(|kind| kind.is_idle())?, None),
        _ => return None,
    };
    Some(Meaning::Wait(kind, resource))
}

fn children(types: &mut Types, set: &'static Type) -> Option<Meaning> {
    let (first, head) = known(types, (tokio::SET_LISTS, EvidenceLoss::Waits), |types| {
        let (pointer, lists) = types.behind(set, tokio::SET_LISTS)?;
        types
            .field(lists, tokio::SET_LISTS_HEAD)
            .map(|(at, head)| (Route(pointer, at), head))
    })?;
    let (value, handle) = known(types, (tokio::SET_ENTRY, EvidenceLoss::Waits), |types| {
        let (_, entry) = types.behind(head, tokio::SET_ENTRY)?;
        types.field(entry, tokio::SET_ENTRY_HANDLE)
    })?;
    Some(Meaning::Children([
        first,
        Route(0, value),
        known_route(types, handle, tokio::HEADER, &[])?,
    ]))
}

/// Returns the kind of wait that the tokio async function at `path` performs.
pub(super) fn of_function(path: &str) -> Option<WaitKind> {
    let is_sending = || {
        path.starts_with(tokio::MPSC_MODULE)
            && tokio::MPSC_SEND_FUNCTIONS
                .iter()
                .any(|name| path.contains(name))
    };
    match path {
        _ if !path.starts_with(tokio::PATH_PREFIX) => None,
        _ if is_any(&tokio::LOCK_FUNCTIONS, path) => Some(WaitKind::Lock),
        _ if is_any(&tokio::SEMAPHORE_FUNCTIONS, path) => Some(WaitKind::Permit),
        _ if is_any(&tokio::BARRIER_FUNCTIONS, path) => Some(WaitKind::Event),
        _ if is_sending() => Some(WaitKind::FullChannel),
        _ if is_any(&tokio::RECEIVE_FUNCTIONS, path) => Some(WaitKind::Message),
        _ if is_any(&tokio::NETWORK_FUNCTIONS, path) => Some(WaitKind::Io),
        _ if is_any(&tokio::INTERVAL_FUNCTIONS, path) => Some(WaitKind::Timer),
        _ => None,
    }
}

/// Returns which resource a task holds when it owns a value of this type.
pub(super) fn owned(types: &mut Types, of: &'static Type) -> Option<Meaning> {
    let is_guard = of.path.ends_with("Guard") || of.path.ends_with("SemaphorePermit");
    let held = match of.path.as_str() {
        path if is_guard && is_any(&tokio::GUARDS, path) => {
            known_route(types, of, tokio::SEMAPHORE, &[])
        }
        path if is_guard && path.starts_with("std::sync::") => {
            // Prefer the `inner_lock` field: a read guard's first pointer leads to the protected
            // data, which may contain another lock.
            let lock = of.member("inner_lock").map(|lock| Route(lock.offset, 0));
            lock.or_else(|| route(types, of, "std::sys::", &[]))
        }
        path if is_guard && path.starts_with("lock_api::") => PARKING_LOCKS
            .iter()
            .find_map(|lock| route(types, of, lock, &[])),
        "std::sync::mpmc::counter::Receiver" | "crossbeam_channel::counter::Receiver" => {
            BOUNDED_CHANNELS
                .iter()
                .find_map(|channel| route(types, of, channel, &[]))
        }
        h2::STREAM => {
            let (id, _) = known(types, (h2::STREAM, EvidenceLoss::Requests), |types| {
                types.field((0, of), h2::STREAM_ID)
            })?;
            return Some(Meaning::Stream {
                multiplexer: multiplexer(types, of)?,
                id,
            });
        }
        h2::STREAMS => return multiplexer(types, of).map(Meaning::Multiplexer),
        tokio::ONESHOT_SENDER => oneshot(types, of),
        tokio::RECEIVER => {
            let [sent, received, senders] = [
                tokio::CHANNEL_SENT,
                tokio::CHANNEL_RECEIVED,
                tokio::CHANNEL_SENDERS,
            ]
            .map(|fields| known_route(types, of, tokio::CHANNEL, fields));
            let capacity = route(types, of, tokio::SEMAPHORE, &[]);
            return Some(Meaning::Receiver {
                capacity,
                sent: sent?,
                received: received?,
                senders: senders?,
            });
        }
        path if is_socket(path) => {
            return Some(Meaning::Socket {
                descriptor: descriptor(types, of)?,
                is_awaited: false,
            });
        }
        _ => None,
    };
    held.map(Meaning::Hold)
}

fn multiplexer(types: &mut Types, of: &'static Type) -> Option<Route> {
    known(types, (h2::MULTIPLEXER, EvidenceLoss::Requests), |types| {
        route(types, of, h2::MULTIPLEXER, &[])
    })
}

fn is_socket(path: &str) -> bool {
    // Most types fail the first test, which is much faster than the patterns.
    path.contains("::Tcp") && is_any(&SOCKETS, path)
}

fn descriptor(types: &mut Types, socket: &'static Type) -> Option<u64> {
    types
        .find((0, socket), &|it| it.name == "OwnedFd")
        .map(|(offset, _)| offset)
}

/// Returns whether the methods of this type normally only borrow the value. For other types, a
/// method may take `self` and release the resources that the value holds.
pub(super) fn survives_calls(of: &Type) -> bool {
    let libraries = [
        "std::sync::",
        tokio::SYNC_MODULE,
        "lock_api::",
        "crossbeam_channel::",
        "dashmap::",
    ];
    of.target.is_some() || libraries.iter().any(|library| of.path.starts_with(library))
}

/// Returns whether this type is a "carrier": a hyper or h2 type that transports requests over a
/// connection. A carrier contains a socket or an HTTP/2 stream. It also contains either a request
/// handler or the sender for a reply.
pub(super) fn is_carrier(of: &Type) -> bool {
    hyper::TRANSPORT_FUTURES.contains(&of.path.as_str()) || of.path == h2::CONNECTION_FUTURE
}

/// Returns whether a trait object with this trait name may contain a future or a socket.
pub(super) fn is_polled(name: &str) -> bool {
    [
        "::Future",
        "::Stream",
        "::Body",
        "::Io",
        "::AsyncConnWithInfo",
        "::AsyncRead",
        "::AsyncWrite",
    ]
    .iter()
    .any(|end| name.ends_with(end))
}

/// Returns whether the futures inside a value of this type are request handlers.
pub(super) fn has_handlers(of: &Type) -> bool {
    hyper::HANDLER_CONTAINERS.contains(&of.path.as_str())
}

/// Returns whether the target of this pointer belongs to the task that holds the pointer. Only such
/// pointers are followed.
pub(super) fn is_followed(pointer: &Type) -> bool {
    let unique = [
        "alloc::boxed::Box<",
        "&mut ",
        "*mut futures_util::stream::futures_unordered::task::Task<",
    ];
    // Follow shared pointers to sockets too, because the read and write halves of a connection
    // share the socket.
    let shared = pointer
        .name
        .trim_start_matches('&')
        .trim_start_matches("*const alloc::sync::ArcInner<");
    let path = shared.split(['<', '>']).next().unwrap_or_default();
    unique.iter().any(|start| pointer.name.starts_with(start))
        || is_socket(path)
        || peer_base::diag::own_code::starts_with(
            shared.trim_start_matches("alloc::sync::Arc<"),
            ASYNC_CALL,
        )
        || path == tokio::SPLIT_SHARED
}

/// Returns whether a field is irrelevant to what its future waits for.
pub(super) fn is_skipped(of: &Type, field: &str) -> bool {
    matches!(
        (of.path.as_str(), field),
        (tokio::STAGE, tokio::STAGE_OUTPUT)
            | (
                "futures_util::stream::futures_unordered::task::Task",
                "next_ready_to_run"
            )
    )
}
