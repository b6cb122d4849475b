//! File transfers to a host. The relay acknowledges each file after writing it.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use tokio::sync::{Semaphore, oneshot};

use super::multiplexer::PipeMultiplexer;
use crate::hosts::wire::{PipeId, ToRelay, WINDOW_BYTES};
use crate::util::files::CopyOutcome;

type FileWriteOutcome = Result<CopyOutcome, String>;

#[derive(Debug, Default)]
pub(super) struct PendingFileWrites(Mutex<HashMap<u64, oneshot::Sender<FileWriteOutcome>>>);

impl PendingFileWrites {
    /// Starts a transfer. All its files share one flow-control window, so that even many small
    /// files cannot delay calls to nodes.
    pub(super) fn begin_transfer<'a>(
        &'a self,
        multiplexer: &'a PipeMultiplexer,
    ) -> FileTransfer<'a> {
        FileTransfer {
            files: self,
            multiplexer,
            window: Arc::new(Semaphore::new(WINDOW_BYTES)),
            answers: Vec::new(),
        }
    }

    pub(super) fn complete(&self, number: u64, written: FileWriteOutcome) {
        if let Some(answer) = self.0.lock().remove(&number) {
            let _ = answer.send(written); // The caller may have given up.
        }
    }

    /// Fails all pending transfers. Called when the connection is lost.
    pub(super) fn fail_all(&self) {
        self.0.lock().clear();
    }
}

pub(super) struct OutgoingFile {
    /// The destination on the host.
    pub(super) path: PathBuf,
    /// The permissions of the new file. With `None`, the relay only compares the content with the
    /// existing file, and writes nothing.
    pub(super) mode: Option<u32>,
    pub(super) is_link: bool,
    /// The content of a link is its target.
    pub(super) content: Vec<u8>,
}

/// Files that are copied together.
pub(super) struct FileTransfer<'a> {
    files: &'a PendingFileWrites,
    multiplexer: &'a PipeMultiplexer,
    window: Arc<Semaphore>,
    answers: Vec<oneshot::Receiver<FileWriteOutcome>>,
}

impl FileTransfer<'_> {
    /// Sends a file to the host. `number` must be unused on this connection.
    pub(super) async fn send_file(&mut self, number: u64, file: OutgoingFile) -> io::Result<()> {
        let (written_tx, written_rx) = oneshot::channel();
        self.files.0.lock().insert(number, written_tx);
        self.answers.push(written_rx);

        self.multiplexer.send_control(ToRelay::WriteFile {
            number,
            path: file.path.into(),
            mode: file.mode,
            is_link: file.is_link,
        });
        self.multiplexer
            .send_bytes(PipeId::for_file(number), &file.content, &self.window)
            .await
            .map_err(|_| connection_lost_error())
    }

    /// Waits until all files are written.
    pub(super) async fn finish(self) -> io::Result<Vec<CopyOutcome>> {
        let mut outcomes = Vec::new();
        for answer in self.answers {
            let written = answer.await.map_err(|_| connection_lost_error())?;
            outcomes.push(written.map_err(io::Error::other)?);
        }
        Ok(outcomes)
    }
}

fn connection_lost_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::NotConnected,
        "the connection to the host was lost",
    )
}
