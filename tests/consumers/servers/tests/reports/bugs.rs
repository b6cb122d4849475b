//! Planted bugs. The first block of each report must name the node, the cause and the line: it `blames` them if
//! there is a proof, and otherwise `follows` the request to them.

use peer::prelude::*;

use crate::clients::{IMPATIENT, PATIENT, Server};
use crate::report::Report;

macro_rules! bugs {
    ($($bug:ident: $server:ident $operation:literal => $verb:ident $cause:literal;)*) => {$(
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
                Report::of(module_path!()).$verb($cause, stringify!($bug));
            }
        }
    )*};
}

bugs! {
    lock_order: Shop "order" => blames "has a deadlock";
    full_channel: Shop "newsletter" => follows "full channel";
    forgotten_notify: Shop "reserve" => follows "`Notified`";
    busy_loop: Shop "pages" => blames "spins";
    logged_panic: Shop "price" => blames "attempt to divide by zero";
    read_then_write: Queue "reload" => blames "has a deadlock";
    leaked_permit: Queue "query" => follows "waits for a semaphore";
    actor_asks_itself: Queue "schedule" => blames "has a deadlock";
    panic_in_std: Queue "lease" => blames "overflow when adding duration";
    blocking_call: Queue "export" => blames "blocks its async runtime";
    abort_after_panic: Queue "checksum" => blames "SIGABRT";
    std_mutex_across_await: Store "session" => blames "the lock is held by a task";
    thread_deadlock: Store "compact" => blames "has a deadlock";
    lost_reply: Store "sync" => follows "`select!`";
    closed_channel_spin: Store "drain" => blames "spins";
    panic_in_connection: Store "backup" => blames "the key is stored";
    missed_condvar: Shop "invoice" => follows "`Condvar::wait`";
    endless_recursion: Shop "category" => blames "overflow";
    middleware_holds_lock: Shop "basket" => blames "has a deadlock";
    channel_cycle: Queue "batch" => blames "has a deadlock";
    stuck_child: Queue "fan_out" => follows "wait_for";
    poisoned_lock: Queue "count" => blames "index out of bounds";
    missing_flush: Store "forward" => follows "`ReadLine`";
    endless_retry: Store "confirm" => follows "`Sleep`";
}
