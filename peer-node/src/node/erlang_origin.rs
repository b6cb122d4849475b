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
use crate::protocol::erlang::wire::{
    OtpDecoder, OtpEncoder, OtpFraming, read_to_peer, write_to_origin,
};
use crate::protocol::link::blocking::ControlWriter;
use crate::protocol::wire::DEFAULT_FRAME_LIMIT;
use crate::protocol::wire::frame::FrameStream;
use crate::term::Pid;

pub(super) mod cluster;
pub(super) mod console;
pub(super) mod settings;

use console::ErlangConsole;
use settings::ErlSettings;

pub(super) struct ErlangOrigin {
    framing: OtpFraming,
    pub(super) console: ErlangConsole,
    /// Set once this node has joined a cluster.
    pub(super) cluster: OnceLock<Arc<distribution::Node>>,
    pub(super) settings: ErlSettings,
    pending_join: Mutex<Option<PendingJoin>>,
    /// The original standard error, used for output that cannot reach the console.
    original_stderr: OwnedFd,
}

/// The parameters with which a node will join its cluster.
pub(super) struct PendingJoin {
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
        framing: OtpFraming,
        console: OwnedFd,
        settings: ErlSettings,
        joins: Option<PendingJoin>,
        errors: OwnedFd,
    ) -> io::Result<Self> {
        let console = ErlangConsole::new(console)?;
        Ok(Self {
            framing,
            console,
            cluster: OnceLock::new(),
            settings,
            pending_join: Mutex::new(joins),
            original_stderr: errors,
        })
    }

    /// Makes `out` translate outgoing messages to the Erlang origin's protocol.
    pub(super) fn install_encoder(&self, out: &ControlWriter) {
        out.set_encoder(OtpEncoder {
            framing: self.framing,
            translate: write_to_origin,
        });
    }

    /// Queues requests that ask the origin to print this process's pending output.
    pub(super) fn queue_output(&self, out: &ControlWriter) {
        self.console.queue_output(out);
    }

    pub(super) fn note(&self, out: &ControlWriter, text: &str) {
        self.console.note(out, text);
    }

    /// Creates the stream that decodes messages from the origin.
    pub(super) fn new_frame_stream(&self) -> FrameStream {
        FrameStream::translated(
            OtpDecoder::new(self.framing, read_to_peer),
            DEFAULT_FRAME_LIMIT,
        )
    }

    /// Joins the Erlang cluster, if this node was started with a name. If the control connection
    /// uses Erlang distribution as its transport, `lost` is called when that connection is lost.
    pub(super) fn join_cluster(&self, lost: fn() -> !) -> io::Result<()> {
        let Some(PendingJoin { name, control }) = self.pending_join.lock().take() else {
            return Ok(());
        };
        let node = cluster::join(&name, &self.settings)
            .map_err(|why| self.restore_stderr_for_error(&why.to_string()))?;
        if let Some((origin, socket)) = control {
            cluster::spawn_control_relay(Arc::clone(&node), origin, socket, lost);
        }
        // This cannot fail, because the node joins only once.
        let _ = self.cluster.set(node);
        Ok(())
    }

    /// Copies the output to the original standard error, where the origin may read it.
    pub(super) fn show_output(&self) {
        let text = self.console.take_output();
        // Replace non-ASCII characters. Newer OTP releases also read control messages from standard
        // error, and could mistake non-ASCII bytes for such a message.
        let text: String = text
            .chars()
            .map(|char| if char.is_ascii() { char } else { '?' })
            .collect();
        // The write fails if standard error has no reader.
        let _ = rustix::io::write(&self.original_stderr, text.as_bytes());
    }

    /// Creates an error with the text `why`. Also restores the original standard error, so that the
    /// origin sees the error when it is printed.
    fn restore_stderr_for_error(&self, why: &str) -> io::Error {
        // Restore the original standard error. Otherwise nothing could read the error message.
        let _ = rustix::stdio::dup2_stderr(&self.original_stderr);
        // Replace non-ASCII characters. Newer OTP releases also read control messages from standard
        // error, and could mistake non-ASCII bytes for such a message.
        io::Error::other(why.replace(|char: char| !char.is_ascii(), "?"))
    }
}
