//! What a node keeps that has an Erlang origin.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};

use crate::distribution;
use crate::protocol::erlang::wire::{Decoder, Encoder, Framing, read_to_peer, write_to_origin};
use crate::protocol::link::blocking::Outgoing;
use crate::protocol::wire::FRAME_LIMIT;
use crate::protocol::wire::frame::Stream;
use crate::term::Pid;
use crate::util::mutex::Mutex;

pub(super) mod cluster;
pub(super) mod console;
pub(super) mod settings;

use console::Console;
use settings::Settings;

pub(super) struct ErlangOrigin {
    framing: Framing,
    pub(super) console: Console,
    /// Set if it is a part of a cluster.
    pub(super) cluster: OnceLock<Arc<distribution::Node>>,
    pub(super) settings: Settings,
    joins: Mutex<Option<Joins>>,
    /// The original standard error, for what cannot reach the console.
    errors: OwnedFd,
}

/// The cluster that a node is to join.
pub(super) struct Joins {
    pub(super) name: String,
    /// The process that controls the node, and the socket whose other end is the control connection.
    pub(super) control: Option<(Pid, UnixStream)>,
}

impl ErlangOrigin {
    /// `console` is the reading end of the node's own output.
    pub(super) fn new(
        framing: Framing,
        console: OwnedFd,
        settings: Settings,
        joins: Option<Joins>,
        errors: OwnedFd,
    ) -> io::Result<Self> {
        let console = Console::new(console)?;
        Ok(Self { framing, console, cluster: OnceLock::new(), settings, joins: Mutex::new(joins), errors })
    }

    /// Makes `out` speak the dialect of the origin.
    pub(super) fn translate(&self, out: &Outgoing) {
        out.translate(Encoder { framing: self.framing, translate: write_to_origin });
    }

    /// Queues what the process has printed.
    pub(super) fn print(&self, out: &Outgoing) {
        self.console.print(out);
    }

    pub(super) fn note(&self, out: &Outgoing, text: &str) {
        self.console.note(out, text);
    }

    /// The stream of what the origin sends.
    pub(super) fn stream(&self) -> Stream {
        Stream::translated(Decoder::new(self.framing, read_to_peer), FRAME_LIMIT)
    }

    /// Joins its cluster, if it has one. Calls `lost` when distribution carries the control connection and loses it.
    pub(super) fn join(&self, lost: fn() -> !) -> io::Result<()> {
        let Some(Joins { name, control }) = self.joins.lock().take() else { return Ok(()) };
        let node = cluster::join(&name, &self.settings).map_err(|why| self.failed(&why))?;
        if let Some((origin, socket)) = control {
            cluster::carry(Arc::clone(&node), origin, socket, lost);
        }
        // Joins once.
        let _ = self.cluster.set(node);
        Ok(())
    }

    /// Copies the output to the original standard error, where the origin may read it.
    pub(super) fn show_output(&self) {
        let text = self.console.taken();
        // Newer releases read messages from there, too, so this must not look like one.
        let text: String = text.chars().map(|char| if char.is_ascii() { char } else { '?' }).collect();
        // Fails if nothing reads it.
        let _ = rustix::io::write(&self.errors, text.as_bytes());
    }

    /// The error, which is to be printed where the origin can read it.
    fn failed(&self, why: &str) -> io::Error {
        // Without it, nothing can read the error.
        let _ = rustix::stdio::dup2_stderr(&self.errors);
        // Newer releases read messages from here, too, so this must not look like one.
        io::Error::other(why.replace(|char: char| !char.is_ascii(), "?"))
    }
}
