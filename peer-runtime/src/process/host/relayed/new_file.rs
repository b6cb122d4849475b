//! A file that the origin sends to a relay.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::PathBuf;

use tokio::sync::mpsc;

use super::trunk::Trunk;
use crate::os::secure_dir;
use crate::protocol::wire::relay::{FromRelay, Pipe, PipeId};
use crate::util::files::{self, Modes};

pub(super) struct NewFile {
    pub(super) number: u64,
    pub(super) path: PathBuf,
    /// `None` if it is only compared.
    pub(super) mode: Option<u32>,
    pub(super) content: mpsc::UnboundedReceiver<Vec<u8>>,
}

impl NewFile {
    /// Writes the file unless there is one, and answers. Blocks until all of it has arrived.
    pub(super) fn write(self, trunk: &Trunk) {
        let Self { number, path, mode, content } = self;
        let pipe = PipeId { process: number, pipe: Pipe::Input };
        let mut content = Arriving { trunk, pipe, pieces: content, piece: VecDeque::new() };
        let placed = files::place(&mut content, &path, mode.map(|file| Modes { file, directories: secure_dir::MODE }));
        // The origin sends all of it in any case. This cannot fail.
        let _ = io::copy(&mut content, &mut io::sink());
        let outcome = placed.map_err(|error| format!("cannot write `{}`: {error}", path.display()));
        trunk.control(FromRelay::Written { number, outcome });
    }
}

/// Reads the content of a file, and lets the origin send more.
struct Arriving<'a> {
    trunk: &'a Trunk,
    pipe: PipeId,
    pieces: mpsc::UnboundedReceiver<Vec<u8>>,
    piece: VecDeque<u8>,
}

impl Read for Arriving<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty()
            && let Some(piece) = self.pieces.blocking_recv()
        {
            self.trunk.taken(self.pipe, piece.len());
            self.piece = piece.into();
        }
        self.piece.read(buffer)
    }
}
