//! The interface through which `peer-runtime` extends a process: with an origin, scopes and tests.
//!
//! A server that links only `peer-node` has no extension, and gets the default methods of the trait. A link-time table
//! connects the two crates. A cargo feature could not do that, since cargo would also enable it for the server.

use std::backtrace::Backtrace;
use std::ffi::OsString;
use std::io::{self, Write};
use std::sync::Arc;

use peer_base::diag::{backtrace, place};
use peer_base::os::Start;

use crate::api::barrier::BarrierGate;
use crate::api::mailbox::{Mailboxes, Message};
use crate::diag::error::{Break, Error, ErrorKind};

/// The prefix of the console lines that `peer` itself writes.
pub const NOTE: &str = "[peer] ";

/// A captured stack. Calling it looks up the source locations of the user's frames, which is slow.
pub type CapturedStack = Box<dyn FnOnce() -> Option<String> + Send>;

/// Holds the extension, if this executable links one.
#[linkme::distributed_slice]
pub static PEER_EXTENSIONS: [&'static dyn Extension];

/// The behaviour that differs between a plain server and a process that can also start peers.
pub trait Extension: Sync {
    /// Runs before `main`, and before the process becomes a node. It does not return in a helper process such as the
    /// keeper. Returns whether this executable contains tests.
    fn before_main(&self, _start: &Start, _args: &[OsString]) -> bool {
        false
    }

    /// Runs before `main` in a process that does not become a node.
    fn before_main_of_origin(&self, _has_tests: bool) {}

    /// Returns the mailboxes of the calling thread's scope, or `None` to use the mailboxes of the process.
    fn mailboxes(&self) -> Option<Arc<Mailboxes>> {
        None
    }

    /// Chooses where the calling thread arrives at the barrier `name`. In a node, `origin` leads to the node's origin.
    fn barrier_gate(&self, name: &str, origin: Option<Arc<dyn BarrierGate>>) -> Result<Arc<dyn BarrierGate>, Error> {
        let what = "no other participant exists: this process is not a node";
        origin.ok_or_else(|| Error::new(ErrorKind::Barrier(Break::Refused), format!("barrier `{name}`"), what))
    }

    /// Sends `message` to the peer of this process whose mailboxes have the number `home`. Returns `None` if there is no
    /// such peer.
    fn send_to_peer(&self, _home: u128, _message: &Message) -> Option<Result<(), Error>> {
        None
    }

    /// Writes a remark of `peer` to the console.
    fn note(&self, text: &str) {
        let lines: String = text.lines().map(|line| format!("{NOTE}{line}\n")).collect();
        // Fails only if standard error is closed, and then there is no reader.
        let _ = io::stderr().write_all(lines.as_bytes());
    }

    /// Captures the stack of the calling thread.
    fn capture_stack(&self) -> CapturedStack {
        let captured = Backtrace::force_capture();
        Box::new(move || place::path(&backtrace::parse(&captured.to_string(), "")))
    }
}

struct PlainServer;

impl Extension for PlainServer {}

pub fn get() -> &'static dyn Extension {
    PEER_EXTENSIONS.first().copied().unwrap_or(&PlainServer)
}
