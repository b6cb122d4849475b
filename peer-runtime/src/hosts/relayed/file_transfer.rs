//! File transfers to a host. The relay acknowledges each file after writing it.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use tokio::sync::{Semaphore, oneshot};

use super::multiplexer::PipeMultiplexer;
use crate::hosts::wire::{PipeId, RelayedPipe, ToRelay, WINDOW_BYTES};
use crate::util::files::CopyOutcome;

type FileWriteOutcome = Result<CopyOutcome, String>;

#[derive(Debug, Default)]
pub(super) struct PendingFileWrites(Mutex<HashMap<u64, oneshot::Sender<FileWriteOutcome>>>);

impl PendingFileWrites {
    /// Starts a transfer. All its files share one flow-control window, so that even many small
    /// files cannot delay calls to nodes.
    pub(super) fn begin_transfer<'a>(&'a self, trunk: &'a PipeMultiplexer) -> FileTransfer<'a> {
        FileTransfer {
            files: self,
            multiplexer: trunk,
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

/// Files that are copied together.
pub(super) struct FileTransfer<'a> {
    files: &'a PendingFileWrites,
    multiplexer: &'a PipeMultiplexer,
    window: Arc<Semaphore>,
    answers: Vec<oneshot::Receiver<FileWriteOutcome>>,
}

impl FileTransfer<'_> {
    /// Sends a file to the path `to` on the host. `number` is an unused id for the file. If `mode`
    /// is `None`, the relay only compares the content with the existing file, and writes nothing.
    /// The content of a link is its target.
    pub(super) async fn send_file(
        &mut self,
        number: u64,
        to: PathBuf,
        mode: Option<u32>,
        is_link: bool,
        content: &[u8],
    ) -> io::Result<()> {
        let (sender, answer) = oneshot::channel();
        self.files.0.lock().insert(number, sender);
        self.answers.push(answer);
        self.multiplexer.send_control(ToRelay::WriteFile {
            number,
            path: to.into(),
            mode,
            is_link,
        });
        let pipe = PipeId {
            process: number,
            pipe: RelayedPipe::Input,
        };
        if self
            .multiplexer
            .send_bytes(pipe, content, &self.window)
            .await
        {
            Ok(())
        } else {
            Err(connection_lost_error())
        }
    }

    /// Waits until all files are written.
    pub(super) async fn finish(self) -> io::Result<Vec<CopyOutcome>> {
        let mut all = Vec::new();
        for answer in self.answers {
            all.push(
                answer
                    .await
                    .map_err(|_| connection_lost_error())?
                    .map_err(io::Error::other)?,
            );
        }
        Ok(all)
    }
}

fn connection_lost_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::NotConnected,
        "the connection to the host was lost",
    )
}
