//! The state of a node whose origin is an Erlang node.
//!
//! `NodeRuntime` stores this state, and the logic in `node/erlang` uses `NodeRuntime`. One module
//! for both would form an import cycle.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, OnceLock};

use peer_base::util::mutex::Mutex;

use crate::distribution;
use crate::protocol::erlang::wire::{
    OtpDecoder, OtpEncoder, OtpFraming, read_to_peer, write_to_origin,
};
use crate::protocol::link::blocking::ControlWriter;
use crate::protocol::wire::DEFAULT_FRAME_LIMIT;
use crate::protocol::wire::frame::FrameStream;

pub(super) mod cluster;
pub(super) mod console;
pub(super) mod settings;

use cluster::ControlRelay;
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
    /// Set if the control connection uses Erlang distribution as its transport.
    pub(super) control: Option<ControlRelay>,
}

impl ErlangOrigin {
    /// Creates the state. `console` is the read end of the pipe that receives this node's standard
    /// output and standard error.
    pub(super) fn new(
        framing: OtpFraming,
        console: OwnedFd,
        settings: ErlSettings,
        pending_join: Option<PendingJoin>,
        original_stderr: OwnedFd,
    ) -> io::Result<Self> {
        let console = ErlangConsole::new(console)?;
        Ok(Self {
            framing,
            console,
            cluster: OnceLock::new(),
            settings,
            pending_join: Mutex::new(pending_join),
            original_stderr,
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

    /// Queues a request that asks the origin to print `text` as a `[peer]` note.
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
    /// uses Erlang distribution as its transport, `on_lost` is called when that connection is lost.
    pub(super) fn join_cluster(&self, on_lost: fn() -> !) -> io::Result<()> {
        let Some(PendingJoin { name, control }) = self.pending_join.lock().take() else {
            return Ok(());
        };

        let node = match cluster::join(&name, &self.settings) {
            Ok(node) => node,
            Err(error) => {
                // Restore the original standard error, so that the origin sees the error when it
                // is printed. Nothing reads the console yet.
                let _ = rustix::stdio::dup2_stderr(&self.original_stderr);
                return Err(io::Error::other(replace_non_ascii(&error.to_string())));
            }
        };

        if let Some(control) = control {
            cluster::spawn_control_relay(Arc::clone(&node), control, on_lost);
        }
        // This cannot fail, because the node joins only once.
        let _ = self.cluster.set(node);
        Ok(())
    }

    /// Drains what this process has printed, and writes it to the original standard error. The
    /// origin may read it there even without a control connection.
    pub(super) fn copy_output_to_stderr(&self) {
        let text = replace_non_ascii(&self.console.take_output());
        // The write fails if standard error has no reader.
        let _ = rustix::io::write(&self.original_stderr, text.as_bytes());
    }
}

/// Prepares `text` for the original standard error. Newer OTP releases also read control messages
/// from there, and could mistake non-ASCII bytes for such a message.
fn replace_non_ascii(text: &str) -> String {
    text.replace(|char: char| !char.is_ascii(), "?")
}
