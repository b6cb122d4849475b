//! Planted bugs. The first block of each report must name the node, the cause and the line.

use peer::prelude::*;

use crate::clients::{IMPATIENT, PATIENT, Server};
use crate::report::Report;

macro_rules! bugs {
    ($($bug:ident: $server:ident $operation:literal => $cause:literal;)*) => {$(
        mod $bug {
            use super::*;

            #[peer_test]
            #[ignore = "fails; run by `is_found`"]
            async fn run() -> peer::Result {
                let [healthy, port] = Server::$server.start_both(stringify!($bug)).await?;
                Server::$server.request(healthy, $operation, PATIENT).await?;
                Server::$server.request(port, $operation, IMPATIENT).await
            }

            #[test]
            fn is_found() {
                Report::of(module_path!()).blames($cause, stringify!($bug));
            }
        }
    )*};
}

bugs! {
    lock_order: Shop "order" => "has a deadlock";
    full_channel: Shop "newsletter" => "full channel";
    forgotten_notify: Shop "reserve" => "`Notified`";
    busy_loop: Shop "pages" => "spins";
    logged_panic: Shop "price" => "attempt to divide by zero";
    read_then_write: Queue "reload" => "has a deadlock";
    leaked_permit: Queue "query" => "waits for a semaphore";
    actor_asks_itself: Queue "schedule" => "the reply is due from";
    panic_in_std: Queue "lease" => "overflow when adding duration";
    blocking_call: Queue "export" => "blocks its async runtime";
    abort_after_panic: Queue "checksum" => "SIGABRT";
    std_mutex_across_await: Store "session" => "the lock is held by a task";
    thread_deadlock: Store "compact" => "has a deadlock";
    lost_reply: Store "sync" => "does not read its client's connection";
    closed_channel_spin: Store "drain" => "spins";
    panic_in_connection: Store "backup" => "the key is stored";
    missed_condvar: Shop "invoice" => "`Condvar::wait`";
    endless_recursion: Shop "category" => "overflow";
    middleware_holds_lock: Shop "basket" => "has a deadlock";
    channel_cycle: Queue "batch" => "has a deadlock";
    stuck_child: Queue "fan_out" => "wait_for";
    poisoned_lock: Queue "count" => "index out of bounds";
    missing_flush: Store "forward" => "`ReadLine`";
    endless_retry: Store "confirm" => "`Sleep`";
}
