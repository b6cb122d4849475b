//! What the types of tokio and other libraries mean for the task that contains them. Offsets come
//! from the debug information, and the names inside tokio, hyper and h2 from
//! [`peer_base::diag::libraries`].
//!
//! A waiter and a holder are matched by an address that both point to. For a tokio `Mutex`, that is
//! the semaphore inside it: [`classify_awaited`] finds the route to it from the future that
//! acquires the lock, and [`classify_owned`] from the guard.

use peer_base::diag::libraries::{EvidenceLoss, h2, hyper, matches_pattern, tokio};
use peer_base::diag::own_code;

use super::types::{Part, PointerRoute, Type, Types};
use crate::traced::actor::WaitKind;

const SOCKET_TYPES: [&str; 4] = [
    tokio::TCP_STREAM,
    tokio::TCP_LISTENER,
    "std::net::tcp::TcpStream",
    "std::net::tcp::TcpListener",
];

/// The type that stores the future of a remote function.
const ASYNC_CALL: &str = "node::async_call::AsyncCall";
/// The function that spawns the task for the future of a remote function.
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

/// What a value of a known library type, such as a lock guard, reveals about the task that contains
/// it. All routes and offsets start from that value.
#[derive(Clone, Copy)]
pub(super) enum LibraryValue {
    /// The task waits, perhaps for a resource that another task holds.
    Wait {
        kind: WaitKind,
        resource: Option<PointerRoute>,
    },
    /// The task waits for a `JoinSet`. Applying each route in turn gives the address of one task in
    /// the set.
    JoinSet([PointerRoute; 3]),
    /// The task holds a lock guard, a semaphore permit, or the sender for a reply.
    Held(PointerRoute),
    /// The task holds the receiver of a tokio `mpsc` channel.
    Receiver(ReceiverRoutes),
    /// The task holds a TCP connection or a listener.
    Socket {
        descriptor_offset: u64,
        is_awaited: bool,
    },
    /// The task holds an HTTP/2 request.
    Stream {
        /// Leads to the shared state of the request's connection.
        multiplexer: PointerRoute,
        id_offset: u64,
    },
    /// The task holds the state shared by all streams of an HTTP/2 connection.
    Multiplexer(PointerRoute),
}

impl LibraryValue {
    /// Returns a wait for a resource whose holder cannot be identified.
    fn plain_wait(kind: WaitKind) -> Self {
        Self::Wait {
            kind,
            resource: None,
        }
    }
}

/// The routes from a receiver to the state of its channel.
#[derive(Clone, Copy)]
pub(super) struct ReceiverRoutes {
    /// The semaphore of a bounded channel, on which its senders wait for room.
    pub(super) semaphore: Option<PointerRoute>,
    pub(super) sent_count: PointerRoute,
    pub(super) received_count: PointerRoute,
    pub(super) sender_count: PointerRoute,
}

/// Returns what a task is waiting for when it awaits a value of this type.
pub(super) fn classify_awaited(types: &mut Types, ty: &'static Type) -> Option<LibraryValue> {
    let value = match ty.path.as_str() {
        tokio::ACQUIRE => {
            let semaphore = types.require(tokio::ACQUIRE, EvidenceLoss::Waits, |_| {
                ty.member(tokio::ACQUIRE_SEMAPHORE)
            });
            LibraryValue::Wait {
                kind: WaitKind::Permit,
                resource: semaphore.map(|field| PointerRoute::direct(field.offset)),
            }
        }
        tokio::ONESHOT_RECEIVER => LibraryValue::Wait {
            kind: WaitKind::Reply,
            resource: route_to_oneshot_state(types, ty),
        },
        tokio::POLL_EVENTED => LibraryValue::plain_wait(WaitKind::Io),
        "futures_util::lock::mutex::MutexLockFuture" => LibraryValue::plain_wait(WaitKind::Lock),
        tokio::RECEIVER | "tokio_util::sync::cancellation_token::WaitForCancellationFuture" => {
            LibraryValue::plain_wait(WaitKind::Message)
        }

        // All remaining types belong to tokio, and this test is faster than their patterns.
        path if !path.starts_with(tokio::PATH_PREFIX) => return None,
        path if matches_pattern(tokio::JOIN_HANDLE, path) => LibraryValue::Wait {
            kind: WaitKind::Join,
            resource: require_route(types, ty, tokio::HEADER, &[]),
        },
        path if matches_pattern(tokio::JOIN_SET, path) => {
            LibraryValue::JoinSet(routes_to_task_in_set(types, ty)?)
        }
        path if matches_pattern(tokio::NOTIFIED_FUTURE, path) => {
            LibraryValue::plain_wait(WaitKind::Event)
        }
        path if matches_pattern(tokio::SLEEP, path) => LibraryValue::plain_wait(WaitKind::Timer),
        path if matches_pattern(tokio::TCP_STREAM, path) => LibraryValue::Socket {
            descriptor_offset: descriptor_offset(types, ty)?,
            is_awaited: true,
        },
        // The wait of an idle server is known from the function alone. For any other wait, the plan
        // looks into the function's future, to find the awaited resource.
        path if ty.is_async() => {
            let kind = wait_kind_of_function(path).filter(|kind| kind.is_idle())?;
            LibraryValue::plain_wait(kind)
        }
        _ => return None,
    };
    Some(value)
}

/// Returns the kind of wait that the tokio async function at `path` performs.
pub(super) fn wait_kind_of_function(path: &str) -> Option<WaitKind> {
    if !path.starts_with(tokio::PATH_PREFIX) {
        None
    } else if matches_any(&tokio::LOCK_FUNCTIONS, path) {
        Some(WaitKind::Lock)
    } else if matches_any(&tokio::SEMAPHORE_FUNCTIONS, path) {
        Some(WaitKind::Permit)
    } else if matches_any(&tokio::BARRIER_FUNCTIONS, path) {
        Some(WaitKind::Event)
    } else if is_send_function(path) {
        Some(WaitKind::FullChannel)
    } else if matches_any(&tokio::RECEIVE_FUNCTIONS, path) {
        Some(WaitKind::Message)
    } else if matches_any(&tokio::NETWORK_FUNCTIONS, path) {
        Some(WaitKind::Io)
    } else if matches_any(&tokio::INTERVAL_FUNCTIONS, path) {
        Some(WaitKind::Timer)
    } else {
        None
    }
}

fn is_send_function(path: &str) -> bool {
    path.starts_with(tokio::MPSC_MODULE)
        && tokio::MPSC_SEND_FUNCTIONS
            .iter()
            .any(|name| path.contains(name))
}

/// Returns which resource a task holds when it owns a value of this type.
pub(super) fn classify_owned(types: &mut Types, ty: &'static Type) -> Option<LibraryValue> {
    let is_guard = ty.path.ends_with("Guard") || ty.path.ends_with("SemaphorePermit");

    let value = match ty.path.as_str() {
        path if is_guard && matches_any(&tokio::GUARDS, path) => {
            LibraryValue::Held(require_route(types, ty, tokio::SEMAPHORE, &[])?)
        }
        path if is_guard && path.starts_with("std::sync::") => {
            LibraryValue::Held(route_to_std_lock(types, ty)?)
        }
        path if is_guard && path.starts_with("lock_api::") => {
            LibraryValue::Held(route_to_any(types, ty, &PARKING_LOCKS)?)
        }
        // A sender that waits for room depends on the holder of the receiver.
        "std::sync::mpmc::counter::Receiver" | "crossbeam_channel::counter::Receiver" => {
            LibraryValue::Held(route_to_any(types, ty, &BOUNDED_CHANNELS)?)
        }
        h2::STREAM => {
            let id = types.require(h2::STREAM, EvidenceLoss::Requests, |types| {
                types.find_field(Part::whole(ty), h2::STREAM_ID)
            })?;
            LibraryValue::Stream {
                multiplexer: route_to_multiplexer(types, ty)?,
                id_offset: id.offset,
            }
        }
        h2::STREAMS => LibraryValue::Multiplexer(route_to_multiplexer(types, ty)?),
        tokio::ONESHOT_SENDER => LibraryValue::Held(route_to_oneshot_state(types, ty)?),
        tokio::RECEIVER => LibraryValue::Receiver(ReceiverRoutes {
            sent_count: require_route(types, ty, tokio::CHANNEL, tokio::CHANNEL_SENT)?,
            received_count: require_route(types, ty, tokio::CHANNEL, tokio::CHANNEL_RECEIVED)?,
            sender_count: require_route(types, ty, tokio::CHANNEL, tokio::CHANNEL_SENDERS)?,
            semaphore: find_route(types, ty, tokio::SEMAPHORE, &[]),
        }),
        path if is_socket(path) => LibraryValue::Socket {
            descriptor_offset: descriptor_offset(types, ty)?,
            is_awaited: false,
        },
        _ => return None,
    };
    Some(value)
}

/// Returns the route from a value of the type `from` to a value of the type `path` that it points
/// to, and on through these `fields` of that value.
fn find_route(
    types: &mut Types,
    from: &'static Type,
    path: &str,
    fields: &[&str],
) -> Option<PointerRoute> {
    let pointee = types.find_pointee(from, path)?;
    let field = types.find_field(pointee.part, fields)?;

    // If the field is an `Option` of a value that contains pointers, one of these pointers also
    // serves as the discriminant, and is null for `None`. Use the offset of that pointer.
    let discriminant = field.ty.discriminant;
    let offset_in_field = discriminant.map_or(0, |discriminant| discriminant.offset);
    Some(pointee.route_to(field.offset + offset_in_field))
}

/// Like [`find_route`], for a route that every known version of tokio has.
fn require_route(
    types: &mut Types,
    from: &'static Type,
    path: &'static str,
    fields: &[&str],
) -> Option<PointerRoute> {
    types.require(path, EvidenceLoss::Waits, |types| {
        find_route(types, from, path, fields)
    })
}

/// Returns the route to the first of these types that `from` points to.
fn route_to_any(types: &mut Types, from: &'static Type, paths: &[&str]) -> Option<PointerRoute> {
    paths
        .iter()
        .find_map(|path| find_route(types, from, path, &[]))
}

fn route_to_std_lock(types: &mut Types, guard: &'static Type) -> Option<PointerRoute> {
    // Prefer the `inner_lock` field: a read guard's first pointer leads to the protected data,
    // which may contain another lock.
    match guard.member("inner_lock") {
        Some(lock) => Some(PointerRoute::direct(lock.offset)),
        None => find_route(types, guard, "std::sys::", &[]),
    }
}

/// Returns the route from either end of a `oneshot` channel to the state that both share.
fn route_to_oneshot_state(types: &mut Types, end: &'static Type) -> Option<PointerRoute> {
    types.require(&end.path, EvidenceLoss::Waits, |types| {
        find_route(types, end, tokio::ONESHOT_SHARED, &[])
    })
}

fn route_to_multiplexer(types: &mut Types, from: &'static Type) -> Option<PointerRoute> {
    types.require(h2::MULTIPLEXER, EvidenceLoss::Requests, |types| {
        find_route(types, from, h2::MULTIPLEXER, &[])
    })
}

/// Returns the routes from a `JoinSet` to the head of its list of entries, from there to the
/// `JoinHandle` in the first entry, and from that handle to its task.
fn routes_to_task_in_set(types: &mut Types, set: &'static Type) -> Option<[PointerRoute; 3]> {
    let (lists, head) = types.require(tokio::SET_LISTS, EvidenceLoss::Waits, |types| {
        let lists = types.find_pointee(set, tokio::SET_LISTS)?;
        let head = types.find_field(lists.part, tokio::SET_LISTS_HEAD)?;
        Some((lists, head))
    })?;
    let handle = types.require(tokio::SET_ENTRY, EvidenceLoss::Waits, |types| {
        let entry = types.find_pointee(head.ty, tokio::SET_ENTRY)?;
        types.find_field(entry.part, tokio::SET_ENTRY_HANDLE)
    })?;

    let set_to_head = lists.route_to(head.offset);
    let head_to_handle = PointerRoute {
        pointer_offset: 0,
        target_offset: handle.offset,
    };
    let handle_to_task = require_route(types, handle.ty, tokio::HEADER, &[])?;
    Some([set_to_head, head_to_handle, handle_to_task])
}

fn descriptor_offset(types: &mut Types, socket: &'static Type) -> Option<u64> {
    let descriptor = types.find_part(Part::whole(socket), &|ty| ty.name == "OwnedFd")?;
    Some(descriptor.offset)
}

pub(super) fn matches_any(patterns: &[&str], path: &str) -> bool {
    patterns
        .iter()
        .any(|pattern| matches_pattern(pattern, path))
}

fn is_socket(path: &str) -> bool {
    // Most types fail the first test, which is much faster than the patterns.
    path.contains("::Tcp") && matches_any(&SOCKET_TYPES, path)
}

/// Returns whether the methods of this type normally only borrow the value. For other types, a
/// method may take `self` and release the resources that the value holds.
pub(super) fn survives_calls(ty: &Type) -> bool {
    const LIBRARIES: [&str; 5] = [
        "std::sync::",
        tokio::SYNC_MODULE,
        "lock_api::",
        "crossbeam_channel::",
        "dashmap::",
    ];
    let is_pointer = ty.pointee.is_some();
    is_pointer || LIBRARIES.iter().any(|library| ty.path.starts_with(library))
}

/// Returns whether this type is a *transport*: a future of hyper or h2 that carries requests over a
/// connection. A transport contains a socket or an HTTP/2 stream. It also contains either a request
/// handler or the sender for a reply.
pub(super) fn is_transport(ty: &Type) -> bool {
    hyper::TRANSPORT_FUTURES.contains(&ty.path.as_str()) || ty.path == h2::CONNECTION_FUTURE
}

/// Returns whether a trait object with this trait name may contain a future or a socket.
pub(super) fn is_polled_trait(name: &str) -> bool {
    const SUFFIXES: [&str; 7] = [
        "::Future",
        "::Stream",
        "::Body",
        "::Io",
        "::AsyncConnWithInfo",
        "::AsyncRead",
        "::AsyncWrite",
    ];
    SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Returns whether the futures inside a value of this type are request handlers.
pub(super) fn contains_handlers(ty: &Type) -> bool {
    hyper::HANDLER_CONTAINERS.contains(&ty.path.as_str())
}

/// Returns whether this type is a pointer whose target belongs to the task that holds the pointer.
/// Only such pointers are followed.
pub(super) fn is_owning_pointer(ty: &Type) -> bool {
    const UNIQUE_POINTERS: [&str; 3] = [
        "alloc::boxed::Box<",
        "&mut ",
        "*mut futures_util::stream::futures_unordered::task::Task<",
    ];
    if UNIQUE_POINTERS.iter().any(|name| ty.name.starts_with(name)) {
        return true;
    }

    // A shared reference or an `Arc` is followed only to the future of a remote function, and to
    // what the read and write halves of a connection share: a socket, or the state of `io::split`.
    let pointee_name = ty
        .name
        .trim_start_matches('&')
        .trim_start_matches("*const alloc::sync::ArcInner<");
    let pointee_path = pointee_name.split(['<', '>']).next().unwrap_or_default();
    let name_in_arc = pointee_name.trim_start_matches("alloc::sync::Arc<");

    is_socket(pointee_path)
        || own_code::starts_with(name_in_arc, ASYNC_CALL)
        || pointee_path == tokio::SPLIT_SHARED
}

/// Returns whether a field or a variant is irrelevant to what its future waits for.
pub(super) fn is_irrelevant_member(owner: &Type, member: &str) -> bool {
    match owner.path.as_str() {
        tokio::STAGE => member == tokio::STAGE_OUTPUT,
        "futures_util::stream::futures_unordered::task::Task" => member == "next_ready_to_run",
        _ => false,
    }
}
