//! Follows the output of a peer across its restarts.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;

use super::line_wait::yield_now;
use crate::output::line::Line;
use crate::output::line_reader::Next;
use crate::state::handle::Handle;

impl Handle {
    /// Calls `found` with each complete line that the peer prints after the first poll, and with the time of its arrival.
    /// This is no observation by the test, so it excuses no crash.
    pub async fn follow_lines(&self, mut found: impl FnMut(Line, Instant)) -> Infallible {
        let mut process = self.current();
        let mut reader = process.console.reader_at_end();
        loop {
            let read = Arc::clone(&process);
            // Register for the notifications before reading, so that none is missed.
            let (replaced, printed) = (self.next_process(), read.console.printed.notified());
            let (current, end) = (self.current(), read.console.end());
            loop {
                match reader.next(read.console.journal(), end, false) {
                    Next::Line(line) => {
                        let at = read.identity.since + line.time();
                        found(line, at);
                    }
                    Next::More | Next::Lost(_) => yield_now().await,
                    Next::End => break,
                }
            }
            if Arc::ptr_eq(&current, &read) {
                tokio::select! {
                    () = replaced => {}
                    () = printed => {}
                }
            } else {
                (reader, process) = (current.console.reader(), current);
            }
        }
    }
}
