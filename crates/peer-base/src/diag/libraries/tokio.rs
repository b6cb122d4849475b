//! The functions, types and fields of tokio that reports rely on.

use super::recognition::{EvidenceLoss, TypeContainment, UnrecognisedItem, contains};

pub const CRATE: &str = "tokio";
/// The start of every path in tokio.
pub const PATH_PREFIX: &str = "tokio::";

// Functions on the stacks of threads.

pub const RUNTIME_MODULE: &str = "tokio::runtime::";
/// The functions that poll a task.
pub const TASK_MODULE: &str = "tokio::runtime::task::";
/// The functions that run tasks, which must not block.
pub const SCHEDULERS: [&str; 2] = ["tokio::runtime::scheduler::", "tokio::task::local::"];
/// The functions that run code which may block.
pub const BLOCKING_FUNCTIONS: [&str; 3] = [
    "tokio::runtime::blocking::",
    "block_in_place",
    "exit_runtime",
];
/// The functions in which idle threads park. Without them, a report only takes longer.
pub const PARK_FUNCTIONS: [&str; 2] = ["multi_thread::park::", "blocking::pool::Inner"];
pub const YIELD: &str = "tokio::task::yield_now";

// Symbols, without the name of the crate.

/// The `poll` function in the vtable of each task.
pub const POLL_SYMBOL: &str = "7runtime4task3raw4poll";
/// One of these is on the stack while a task is polled.
pub const TASK_CALLER_SYMBOLS: &[&str] = &[POLL_SYMBOL, "7runtime4task7harness"];
/// An executable with one of these functions has tasks. The workers of a multi-threaded runtime are
/// tasks, too.
pub const SPAWN_SYMBOLS: [&str; 5] = [
    "4task5spawn",
    "4task8blocking14spawn_blocking",
    "4task5local11spawn_local",
    "7runtime4task3raw8shutdown",
    "7runtime9scheduler12multi_thread6worker3run",
];
/// The symbols that every executable with tasks has.
pub const REQUIRED_TASK_SYMBOLS: [(&str, UnrecognisedItem); 2] = [
    (
        POLL_SYMBOL,
        UnrecognisedItem {
            loss: EvidenceLoss::Tasks,
            path: "tokio::runtime::task::raw::poll",
        },
    ),
    (
        "7runtime9scheduler",
        UnrecognisedItem {
            loss: EvidenceLoss::Workers,
            path: "tokio::runtime::scheduler",
        },
    ),
];

// A task. A list of fields is a path from the type that precedes it.

pub const CELL: &str = "tokio::runtime::task::core::Cell";
pub const CELL_STATE: &[&str] = &["header", "state"];
pub const CELL_VTABLE: &[&str] = &["header", "vtable"];
pub const CELL_OWNER: &[&str] = &["header", "owner_id"];
pub const CELL_STAGE: &[&str] = &["core", "stage"];
pub const VTABLE_POLL: &str = "poll";
pub const HEADER: &str = "tokio::runtime::task::core::Header";
/// The enum that stores the future of a task, and then its output.
pub const STAGE: &str = "tokio::runtime::task::core::Stage";
pub const STAGE_FUTURE: &str = "Running";
pub const STAGE_OUTPUT: &str = "Finished";

/// The flag bits in a task's state word. They are hard-coded because the debug information contains
/// no constants.
pub const STATE_RUNNING: u64 = 1;
pub const STATE_COMPLETE: u64 = 2;
pub const STATE_NOTIFIED: u64 = 4;

pub const JOIN_HANDLE: &str = "tokio::*::JoinHandle";
pub const JOIN_SET: &str = "tokio::*::JoinSet";
pub const SET_LISTS: &str = "tokio::util::idle_notified_set::ListsInner";
pub const SET_LISTS_HEAD: &[&str] = &["idle", "head"];
pub const SET_ENTRY: &str = "tokio::util::idle_notified_set::ListEntry";
pub const SET_ENTRY_HANDLE: &[&str] = &["value"];

// Locks and channels.

pub const SYNC_MODULE: &str = "tokio::sync::";
/// Locks and bounded channels are built on this type.
pub const SEMAPHORE: &str = "tokio::sync::batch_semaphore::Semaphore";
/// The future that waits for a [`SEMAPHORE`].
pub const ACQUIRE: &str = "tokio::sync::batch_semaphore::Acquire";
pub const ACQUIRE_SEMAPHORE: &str = "semaphore";
/// The guards and permits, which point to a [`SEMAPHORE`].
pub const GUARDS: [&str; 4] = [
    "tokio::sync::*MutexGuard",
    "tokio::sync::*ReadGuard",
    "tokio::sync::*WriteGuard",
    "tokio::sync::*SemaphorePermit",
];
pub const NOTIFIED_FUTURE: &str = "tokio::sync::*::Notified";
pub const ONESHOT_SENDER: &str = "tokio::sync::oneshot::Sender";
pub const ONESHOT_RECEIVER: &str = "tokio::sync::oneshot::Receiver";
/// Both ends of a `oneshot` channel point to a value of this type.
pub const ONESHOT_SHARED: &str = "alloc::sync::ArcInner";

pub const RECEIVER: &str = "tokio::sync::mpsc::chan::Rx";
pub const CHANNEL: &str = "tokio::sync::mpsc::chan::Chan";
pub const CHANNEL_SENT: &[&str] = &["tx", "tail_position"];
pub const CHANNEL_RECEIVED: &[&str] = &["rx_fields", "index"];
pub const CHANNEL_SENDERS: &[&str] = &["tx_count"];
pub const CHANNEL_HEAD: &[&str] = &["rx_fields", "head"];
/// A block of a channel's message queue.
pub const BLOCK: &str = "tokio::sync::mpsc::block::Block";
/// The fields of a [`BLOCK`]: its first position, the next block, the bitmap of filled slots, and
/// the slots.
pub const BLOCK_FIELDS: [&str; 4] = ["start_index", "next", "ready_slots", "values"];

// The async functions, by what they wait for.

/// The futures of the public functions that wait for a [`SEMAPHORE`]. One of the patterns below
/// must match each.
pub const ACQUIRING_FUTURES: &[&str] = &[
    "tokio::sync::*::lock::{async_fn_env#0}",
    "tokio::sync::*::lock_owned::{async_fn_env#0}",
    "tokio::sync::*::read::{async_fn_env#0}",
    "tokio::sync::*::read_owned::{async_fn_env#0}",
    "tokio::sync::*::write::{async_fn_env#0}",
    "tokio::sync::*::write_owned::{async_fn_env#0}",
    "tokio::sync::*::acquire::{async_fn_env#0}",
    "tokio::sync::*::acquire_owned::{async_fn_env#0}",
    "tokio::sync::*::acquire_many::{async_fn_env#0}",
    "tokio::sync::*::acquire_many_owned::{async_fn_env#0}",
    "tokio::sync::mpsc::*::reserve::{async_fn_env#0}",
    "tokio::sync::mpsc::*::reserve_owned::{async_fn_env#0}",
];
pub const LOCK_FUNCTIONS: [&str; 2] = ["tokio::sync::mutex::*", "tokio::sync::rwlock::*"];
pub const SEMAPHORE_FUNCTIONS: [&str; 1] = ["tokio::sync::semaphore::*"];
pub const BARRIER_FUNCTIONS: [&str; 1] = ["tokio::sync::barrier::*"];
pub const MPSC_MODULE: &str = "tokio::sync::mpsc::";
/// The functions of [`MPSC_MODULE`] that wait for room in a channel.
pub const MPSC_SEND_FUNCTIONS: [&str; 2] = ["::send", "::reserve"];
pub const RECEIVE_FUNCTIONS: [&str; 4] = [
    "tokio::sync::mpsc::*",
    "tokio::sync::broadcast::*",
    "tokio::sync::watch::*",
    "tokio::signal::*",
];
pub const NETWORK_FUNCTIONS: [&str; 1] = ["tokio::net::*"];
pub const INTERVAL_FUNCTIONS: [&str; 1] = ["tokio::time::interval::*"];

// Timers and sockets.

pub const SLEEP: &str = "tokio::time::*::Sleep";
pub const TCP_STREAM: &str = "tokio::net::*::TcpStream";
pub const TCP_LISTENER: &str = "tokio::net::*::TcpListener";
/// The part of a socket or a pipe that is registered with the runtime.
pub const POLL_EVENTED: &str = "tokio::io::poll_evented::PollEvented";
/// The halves that `tokio::io::split` returns, and the value that both point to.
pub const SPLIT_HALVES: [&str; 2] = ["tokio::io::*::ReadHalf", "tokio::io::*::WriteHalf"];
pub const SPLIT_SHARED: &str = "tokio::io::split::Inner";

pub const CONTAINMENTS: &[TypeContainment] = &[
    contains(ACQUIRING_FUTURES, ACQUIRE, EvidenceLoss::Waits),
    contains(
        &[
            "tokio::sync::mpsc::*::Receiver",
            "tokio::sync::mpsc::*::UnboundedReceiver",
        ],
        RECEIVER,
        EvidenceLoss::Waits,
    ),
    contains(
        &["tokio::net::*::UdpSocket", "tokio::net::*::UnixStream"],
        POLL_EVENTED,
        EvidenceLoss::Waits,
    ),
];
