//! Lets a shared function run a tool that only the processes of tests have.
//!
//! Before a test calls the shared function, it tries to bind a socket whose path stands for the
//! tool. Only the first test succeeds. The shared function sends the URL of its database there,
//! and gets the tool's result. All tests wait in the shared function, so that the time of the
//! migrations counts for none of them.

use std::io;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

use super::function::ErasedTool;
use crate::Scope;
use crate::servers::blocking;
use crate::servers::error::{Error, Result};
use crate::servers::postgres::exchange;
use crate::servers::postgres::psql::PsqlProgram;
use crate::servers::url::DatabaseUrl;

/// The result of work that may need the tool of a test.
#[derive(Serialize, Deserialize)]
pub(in crate::servers) enum ToolAttempt<T> {
    Done(T),
    /// The test that ran the tool has ended too early.
    Abandoned,
}

/// The offer of a test to run a tool once. Dropping it withdraws the offer.
pub(in crate::servers) struct ToolOffer {
    socket: PathBuf,
    is_withdrawn: Arc<AtomicBool>,
}

impl ToolOffer {
    /// Returns `None` if another test has made this offer.
    pub(in crate::servers) fn make(
        socket: &Path,
        tool: ErasedTool,
        client: PsqlProgram,
    ) -> Result<Option<Self>> {
        let failed = |error| Error::file("listen on", socket, error);
        let listener = match UnixListener::bind(socket) {
            Ok(listener) => listener,
            Err(_) if socket.exists() => return Ok(None),
            Err(error) => return Err(failed(error)),
        };

        let offer = Self {
            socket: socket.to_owned(),
            is_withdrawn: Arc::default(),
        };
        let is_withdrawn = Arc::clone(&offer.is_withdrawn);
        let scope = crate::scope();
        blocking::spawn_thread(move || {
            let _entered = scope.as_ref().map(Scope::enter);
            // After an error, the shared function sees its connection close.
            let _ = run_tool_on_request(listener, &tool, client, &is_withdrawn);
        })
        .map_err(failed)?;
        Ok(Some(offer))
    }
}

impl Drop for ToolOffer {
    fn drop(&mut self) {
        self.is_withdrawn.store(true, Ordering::SeqCst);
        // Ends the thread if it still waits for the shared function, and fails otherwise.
        let _ = UnixStream::connect(&self.socket);
    }
}

fn run_tool_on_request(
    listener: UnixListener,
    tool: &ErasedTool,
    client: PsqlProgram,
    is_withdrawn: &AtomicBool,
) -> io::Result<()> {
    let (stream, _) = listener.accept()?;
    drop(listener);
    let url = exchange::receive_message(&stream)?;
    let url = DatabaseUrl::parse(&url, &["postgres", "postgresql"]).map_err(io::Error::other)?;

    match tool.run(&client.connected_to(url)) {
        Ok(()) => exchange::send_reply(&stream, Ok(String::new())),
        // The end of its test may have killed the tool, so another test gets a turn.
        Err(_) if is_withdrawn.load(Ordering::SeqCst) => Ok(()),
        Err(error) => exchange::send_reply(&stream, Err(error)),
    }
}

/// Asks the test that listens on `socket` to run its tool, and blocks until the tool has ended.
pub(in crate::servers) fn request_tool_run(
    socket: &Path,
    url: &DatabaseUrl,
) -> Result<ToolAttempt<()>> {
    // The time limit of the shared function covers this wait.
    let ask = |stream| exchange::send_request(&stream, &url.to_string_with_password(), None);
    match UnixStream::connect(socket).and_then(ask) {
        Ok(reply) => reply.map(|_| ToolAttempt::Done(())),
        Err(_) => Ok(ToolAttempt::Abandoned),
    }
}
