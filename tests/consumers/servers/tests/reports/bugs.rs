//! Planted bugs, one for each kind of evidence and each library. The first finding must have the
//! node and the line.

use peer::prelude::*;
use peer_base::diag::hang::WaitKind;

use crate::clients::{IMPATIENT, PATIENT, Server};
use crate::report::{Head, Report, wait_phrase};

/// Each row has a bug, which is also the mark of its line, the server and the request that meet it,
/// the kind of the first finding, and perhaps a text that this finding must have.
macro_rules! bugs {
    ($($bug:ident: $server:ident $operation:literal => $head:ident $(, $part:expr)?;)*) => {$(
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
                let report = Report::of(module_path!());
                report.assert_begins_with(Head::$head, stringify!($bug));
                $(report.assert_finding_names($part);)?
            }
        }
    )*};
}

bugs! {
    lock_order: Shop "order" => Deadlock;
    full_channel: Shop "newsletter" => Request, wait_phrase(WaitKind::FullChannel);
    forgotten_notify: Shop "reserve" => Request, "`Notified`";
    busy_loop: Shop "pages" => Spin;
    logged_panic: Shop "price" => Event, "attempt to divide by zero";
    read_then_write: Queue "reload" => Deadlock;
    leaked_permit: Queue "query" => Request, wait_phrase(WaitKind::Permit);
    actor_asks_itself: Queue "schedule" => Deadlock;
    panic_in_std: Queue "lease" => Event, "overflow when adding duration";
    blocking_call: Queue "export" => BlockedRuntime;
    abort_after_panic: Queue "checksum" => Event, "SIGABRT";
    std_mutex_across_await: Store "session" => BlockedRuntime, "`Mutex::lock`";
    thread_deadlock: Store "compact" => Deadlock;
    lost_reply: Store "sync" => Request, "`select!`";
    closed_channel_spin: Store "drain" => Spin;
    panic_in_connection: Store "backup" => Event, "the key is stored";
    missed_condvar: Shop "invoice" => Request, "`Condvar::wait`";
    endless_recursion: Shop "category" => Event, "overflow";
    middleware_holds_lock: Shop "basket" => Deadlock;
    channel_cycle: Queue "batch" => Deadlock;
    stuck_child: Queue "fan_out" => Request, "wait_for";
    poisoned_lock: Queue "count" => Event, "index out of bounds";
    missing_flush: Store "forward" => Request, "`ReadLine`";
    endless_retry: Store "confirm" => Request, "`Sleep`";
}
