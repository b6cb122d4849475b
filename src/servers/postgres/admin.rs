//! The sessions that create and drop the databases of a run.
//!
//! Under nextest, each test is a process. So the sessions stay in the process of the server's
//! shared function, and tests send their scripts there.

use std::io;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::exchange;
use super::mark::RunIdentity;
use super::psql::{self, AdminRights, PsqlLogin};
use super::session::PsqlSession;
use crate::servers::blocking;
use crate::servers::error::{ErrorKind, Result, print_note_once};

/// The most sessions of a run. Each takes one of the server's connections.
const MAX_SESSIONS: usize = 4;

const SOCKET_NAME: &str = "admin";

/// A request that begins with this is a note to print. Any other is a script.
const NOTE_PREFIX: &str = "-- note: ";

/// The way to the run's sessions on one server.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ServerAdmin {
    pub(super) psql: PsqlLogin,
    /// A private directory of the run. `None` if its file system supports no sockets.
    pub(super) socket_directory: Option<PathBuf>,
    /// On an existing server, the run that each new database is marked with.
    pub(super) run: Option<RunIdentity>,
    /// On an existing server, the OID of the user of its URL.
    pub(super) user_oid: Option<u32>,
    pub(super) rights: AdminRights,
}

impl ServerAdmin {
    /// Answers requests until this process exits, beginning with the session `first`.
    pub(super) fn serve(psql: PsqlLogin, first: PsqlSession) -> Result<Self> {
        let directory = crate::priv_dir()?;
        let pool = SessionPool {
            psql: psql.clone(),
            idle: Mutex::new(vec![first]),
        };
        let served = UnixListener::bind(directory.join(SOCKET_NAME)).and_then(|it| pool.serve(&it));
        Ok(Self {
            psql,
            socket_directory: served.is_ok().then_some(directory),
            run: None,
            user_oid: None,
            rights: AdminRights::Superuser,
        })
    }

    /// Runs a script that leaves its session unchanged, and returns the rows.
    pub(super) async fn sql(&self, script: String) -> Result<String> {
        let admin = self.clone();
        blocking::run_on_thread(move || admin.blocking_sql(&script, psql::SCRIPT_TIMEOUT)).await
    }

    pub(super) fn blocking_sql(&self, script: &str, limit: Duration) -> Result<String> {
        // A node with another user, for example, cannot reach the socket.
        let Some(stream) = self.connect() else {
            return crate::block_on(psql::run_script(self.psql.command(), script.into(), limit));
        };
        exchange::send_request(&stream, script, Some(limit))
            .map_err(|error| ErrorKind::Connection.io_error("`psql` did not answer", error))?
    }

    /// Does what [`print_once`](Self::print_once) does, without blocking.
    pub(super) async fn note(&self, note: String) {
        let admin = self.clone();
        let print = move || {
            admin.print_once(&note, psql::SCRIPT_TIMEOUT);
            Ok(())
        };
        // Without a thread, only the note is lost.
        let _ = blocking::run_on_thread(print).await;
    }

    /// Prints a note, unless the run has printed it before. It goes to the runner's standard error,
    /// because nextest hides the output of a test that passes.
    pub(super) fn print_once(&self, note: &str, limit: Duration) {
        let request = format!("{NOTE_PREFIX}{note}");
        let send = |stream| exchange::send_request(&stream, &request, Some(limit)).ok();
        if self.connect().and_then(send).is_none() {
            print_note_once(note);
        }
    }

    fn connect(&self) -> Option<UnixStream> {
        UnixStream::connect(self.socket_directory.as_ref()?.join(SOCKET_NAME)).ok()
    }
}

struct SessionPool {
    psql: PsqlLogin,
    idle: Mutex<Vec<PsqlSession>>,
}

impl SessionPool {
    fn serve(self, listener: &UnixListener) -> io::Result<()> {
        let pool = Arc::new(self);
        for _ in 0..MAX_SESSIONS {
            let pool = Arc::clone(&pool);
            let listener = listener.try_clone()?;
            blocking::spawn_thread(move || {
                for stream in listener.incoming().flatten() {
                    // After an error, the test has ended.
                    let _ = pool.answer(&stream);
                }
            })?;
        }
        Ok(())
    }

    fn answer(&self, stream: &UnixStream) -> io::Result<()> {
        let request = exchange::receive_message(stream)?;
        if let Some(note) = request.strip_prefix(NOTE_PREFIX) {
            print_note_once(note);
            return exchange::send_reply(stream, Ok(String::new()));
        }
        exchange::send_reply(stream, self.run(&request))
    }

    fn run(&self, script: &str) -> Result<String> {
        let mut session = match self.take_idle() {
            Some(session) => session,
            None => PsqlSession::open(self.psql.command())?,
        };
        let rows = session.run(script)?;
        self.idle().push(session);
        Ok(rows)
    }

    fn take_idle(&self) -> Option<PsqlSession> {
        let mut session = self.idle().pop()?;
        // The server or a test may have ended the connection.
        session.run("").is_ok().then_some(session)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<PsqlSession>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
