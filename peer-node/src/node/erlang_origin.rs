//! The state of a node whose origin is an Erlang node.
//!
//! `NodeRuntime` stores this state, and the logic in `node/erlang` uses `NodeRuntime`. One module
//! for both would form an import cycle.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};

use peer_base::util::mutex::Mutex;

use crate::distribution;
use crate::protocol::erlang::wire::{Decoder, Encoder, Framing, read_to_peer, write_to_origin};
use crate::protocol::link::blocking::Outgoing;
use crate::protocol::wire::FRAME_LIMIT;
use crate::protocol::wire::frame::Stream;
use crate::term::Pid;

pub(super) mod cluster;
pub(super) mod console;
pub(super) mod settings;

use console::Console;
use settings::Settings;

pub(super) struct ErlangOrigin {
    framing: Framing,
    pub(super) console: Console,
    /// Set once this node has joined a cluster.
    pub(super) cluster: OnceLock<Arc<distribution::Node>>,
    pub(super) settings: Settings,
    joins: Mutex<Option<Joins>>,
    /// The original standard error, used for output that cannot reach the console.
    errors: OwnedFd,
}

/// The parameters with which a node will join its cluster.
pub(super) struct Joins {
    pub(super) name: String,
    /// Set if the control connection uses Erlang distribution as its transport. Holds the pid of
    /// the controlling Erlang process, and one end of a socket pair. The node uses the other end as
    /// its control connection.
    pub(super) control: Option<(Pid, UnixStream)>,
}

impl ErlangOrigin {
    /// Creates the state. `console` is the read end of the pipe that receives this node's standard
    /// output and standard error.
    pub(super) fn new(
        framing: Framing,
        console: OwnedFd,
        settings: Settings,
        joins: Option<Joins>,
        errors: OwnedFd,
    ) -> io::Result<Self> {
        let console = Console::new(console)?;
        Ok(Self {
            framing,
            console,
            cluster: OnceLock::new(),
            settings,
            joins: Mutex::new(joins),
            errors,
        })
    }

    /// Makes `out` translate outgoing messages to the Erlang origin's protocol.
    pub(super) fn translate(&self, out: &Outgoing) {
        out.translate(Encoder {
            framing: self.framing,
            translate: write_to_origin,
        });
    }

    /// Queues requests that ask the origin to print this process's pending output.
    pub(super) fn print(&self, out: &Outgoing) {
        self.console.print(out);
    }

    pub(super) fn note(&self, out: &Outgoing, text: &str) {
        self.console.note(out, text);
    }

    /// Creates the stream that decodes messages from the origin.
    pub(super) fn stream(&self) -> Stream {
        Stream::translated(Decoder::new(self.framing, read_to_peer), FRAME_LIMIT)
    }

    /// Joins the Erlang cluster, if this node was started with a name. If the control connection
    /// uses Erlang distribution as its transport, `lost` is called when that connection is lost.
    pub(super) fn join(&self, lost: fn() -> !) -> io::Result<()> {
        let Some(Joins { name, control }) = self.joins.lock().take() else {
            return Ok(());
        };
        let node =
            cluster::join(&name, &self.settings).map_err(|why| self.failed(&why.to_string()))?;
        if let Some((origin, socket)) = control {
            cluster::carry(Arc::clone(&node), origin, socket, lost);
        }
        // This cannot fail, because the node joins only once.
        let _ = self.cluster.set(node);
        Ok(())
    }

    /// Copies the output to the original standard error, where the origin may read it.
    pub(super) fn show_output(&self) {
        let text = self.console.taken();
        // Replace non-ASCII characters. Newer OTP releases also read control messages from standard
        // error, and could mistake non-ASCII bytes for such a message.
        let text: String = text
            .chars()
            .map(|char| if char.is_ascii() { char } else { '?' })
            .collect();
        // The write fails if standard error has no reader.
        let _ = rustix::io::write(&self.errors, text.as_bytes());
    }

    /// Creates an error with the text `why`. Also restores the original standard error, so that the
    /// origin sees the error when it is printed.
    fn failed(&self, why: &str) -> io::Error {
        // Restore the original standard error. Otherwise nothing could read the error message.
        let _ = rustix::stdio::dup2_stderr(&self.errors);
        // Replace non-ASCII characters. Newer OTP releases also read control messages from standard
        // error, and could mistake non-ASCII bytes for such a message.
        io::Error::other(why.replace(|char: char| !char.is_ascii(), "?"))
    }
}
