//! Closes a database while it waits for the result of its test.
//!
//! A plain test may leave a thread with a pool behind. Its connections would count against the
//! server's limit until the executable exits, and could change the rows that a dump is to show.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::admin::ServerAdmin;
use super::statements;
use crate::servers::hold::WeakHandleCount;

/// The time limit of a statement, which no limit of a test covers.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(super) struct ConnectionGate {
    server: ServerAdmin,
    database: String,
    hold: WeakHandleCount,
    is_closed: Arc<AtomicBool>,
}

impl ConnectionGate {
    pub(super) fn new(server: ServerAdmin, database: String, hold: WeakHandleCount) -> Self {
        Self {
            server,
            database,
            hold,
            is_closed: Arc::default(),
        }
    }

    /// Forbids and ends the connections, unless a handle to the database has outlived its test.
    pub(super) fn close(&self) {
        if self.hold.is_needed() {
            return;
        }
        self.is_closed.store(true, Ordering::Relaxed);
        // If the server refuses, the drop of the database reports that.
        let _ = self.server.blocking_sql(
            &statements::forbid_connections(&self.database),
            STATEMENT_TIMEOUT,
        );
    }

    /// Allows connections again, for a dump, for the last checks or for the user.
    pub(super) fn reopen(&self) {
        let was_closed = self.is_closed.swap(false, Ordering::Relaxed);
        if was_closed {
            let statement = format!("ALTER DATABASE {} ALLOW_CONNECTIONS true;", self.database);
            // If the server refuses, the next connection reports that.
            let _ = self.server.blocking_sql(&statement, STATEMENT_TIMEOUT);
        }
    }
}
