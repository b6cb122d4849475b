//! Detects panics in the output of peers. Some panics show up only there, because no remote call returns them: panics
//! in background tasks and threads, and panics in peers that are not nodes.

use std::fmt;
use std::time::Instant;

use peer_base::util::truncate;

use crate::diag::foreign::printed_panic::printed_location;

/// The maximum number of panics kept. A peer that catches its panics can print any number of them.
const KEPT: usize = 256;

/// The longest message that is kept, in bytes.
const LONGEST: usize = 300;

/// A panic that a peer printed.
#[derive(Clone, Debug)]
pub(crate) struct PrintedPanic {
    #[cfg_attr(not(feature = "test"), allow(dead_code, reason = "only the report of a test reads it"))]
    pub(crate) at: Instant,
    pub(crate) node: String,
    /// `file:line:column`.
    pub(crate) location: String,
    /// The first line of the message, once it is printed.
    pub(crate) message: Option<String>,
}

/// Formats the panic in one line.
impl fmt::Display for PrintedPanic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, location, message, .. } = self;
        write!(f, "`{node}` panicked at {location}: {}", message.as_deref().unwrap_or_default())
    }
}

/// The panics printed in a scope. Only the first `KEPT` are stored.
#[derive(Default)]
pub(super) struct PrintedPanics(Vec<PrintedPanic>);

impl PrintedPanics {
    /// Checks whether a line that `node` printed starts a panic report, or is the message of that node's previous
    /// panic.
    pub(super) fn line(&mut self, node: &str, line: &[u8]) {
        let text = String::from_utf8_lossy;
        if let Some(panic) = self.0.iter_mut().rev().find(|panic| panic.message.is_none() && panic.node == node) {
            panic.message = Some(truncate::start(&text(line), LONGEST).to_owned());
        } else if line.starts_with(b"thread ")
            && self.0.len() < KEPT
            && let Some(location) = printed_location(&text(line))
        {
            let (node, location) = (node.to_owned(), location.to_owned());
            self.0.push(PrintedPanic { at: Instant::now(), node, location, message: None });
        }
    }

    #[cfg(feature = "test")]
    pub(super) fn all(&self) -> Vec<PrintedPanic> {
        self.0.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_found_between_the_lines_of_others() {
        let mut panics = PrintedPanics::default();
        for (node, line) in [
            ("kv-1", "thread 'main' (7) panicked at src/kv.rs:3:4:"),
            ("kv-2", "elected"),
            ("kv-1", "no quorum"),
            ("kv-1", "of 5"),
            ("kv-2", "thread 'main' panicked at src/kv.rs:5:6:"),
        ] {
            panics.line(node, line.as_bytes());
        }
        let found: Vec<_> = panics.all().into_iter().map(|panic| (panic.location, panic.message)).collect();
        let expected = [("src/kv.rs:3:4", Some("no quorum")), ("src/kv.rs:5:6", None)];
        assert_eq!(found, expected.map(|(location, message)| (location.to_owned(), message.map(str::to_owned))));
    }
}
