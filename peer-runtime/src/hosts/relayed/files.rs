//! File transfers to a host. The relay acknowledges each file after writing it.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use tokio::sync::{Semaphore, oneshot};

use super::trunk::Trunk;
use crate::hosts::wire::{Pipe, PipeId, ToRelay, WINDOW};
use crate::util::files::Placed;

type Written = Result<Placed, String>;

#[derive(Debug, Default)]
pub(super) struct Files(Mutex<HashMap<u64, oneshot::Sender<Written>>>);

impl Files {
    /// Starts a transfer. All its files share one flow-control window, so that even many small
    /// files cannot delay calls to nodes.
    pub(super) fn begin<'a>(&'a self, trunk: &'a Trunk) -> Transfer<'a> {
        Transfer {
            files: self,
            trunk,
            window: Arc::new(Semaphore::new(WINDOW)),
            answers: Vec::new(),
        }
    }

    pub(super) fn is_written(&self, number: u64, written: Written) {
        if let Some(answer) = self.0.lock().remove(&number) {
            let _ = answer.send(written); // The caller may have given up.
        }
    }

    /// Fails all pending transfers. Called when the connection is lost.
    pub(super) fn close(&self) {
        self.0.lock().clear();
    }
}

/// Files that are copied together.
pub(super) struct Transfer<'a> {
    files: &'a Files,
    trunk: &'a Trunk,
    window: Arc<Semaphore>,
    answers: Vec<oneshot::Receiver<Written>>,
}

impl Transfer<'_> {
    /// Sends a file to the path `to` on the host. `number` is an unused id for the file. If `mode`
    /// is `None`, the relay only compares the content with the existing file, and writes nothing.
    /// The content of a link is its target.
    pub(super) async fn add(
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
        self.trunk.control(ToRelay::File {
            number,
            path: to.into(),
            mode,
            is_link,
        });
        let pipe = PipeId {
            process: number,
            pipe: Pipe::Input,
        };
        if self.trunk.send_bytes(pipe, content, &self.window).await {
            Ok(())
        } else {
            Err(lost())
        }
    }

    /// Waits until all files are written.
    pub(super) async fn finish(self) -> io::Result<Vec<Placed>> {
        let mut all = Vec::new();
        for answer in self.answers {
            all.push(
                answer
                    .await
                    .map_err(|_| lost())?
                    .map_err(io::Error::other)?,
            );
        }
        Ok(all)
    }
}

fn lost() -> io::Error {
    io::Error::new(
        io::ErrorKind::NotConnected,
        "the connection to the host was lost",
    )
}
