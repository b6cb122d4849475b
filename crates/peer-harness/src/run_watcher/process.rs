//! The watcher: a process that lasts for one run, and has a connection to each test process.

use std::ffi::OsString;
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc;
use std::{fs, io};

use peer_base::util::threads;
use peer_base::util::timeouts::{INTERRUPT_GRACE, UNLIMITED};
use peer_runtime::os::{self, ProcessHandle};
use rustix::event::{PollFd, PollFlags};

use super::socket;
use crate::bundle::run_directory;

/// Never returns if the arguments make this process the watcher. Runs before `main`.
pub(crate) fn serve_if_asked(start: &os::BeforeMain, args: &[OsString]) {
    let [_, flag, runner_pid, run_name] = args else {
        return;
    };
    if flag != socket::WATCHER_FLAG {
        return;
    }
    let Some(runner_pid) = runner_pid.to_str().and_then(|pid| pid.parse().ok()) else {
        return;
    };

    os::close_inherited(start);
    run_directory::join_run(runner_pid, run_name.to_string_lossy().into_owned());
    // After an error, the run goes on without a watcher.
    let status = i32::from(serve(runner_pid).is_err());
    os::exit_now(status)
}

/// Watches the test processes until the runner and they have ended. Standard input is the listening
/// socket.
fn serve(runner_pid: u32) -> io::Result<()> {
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    listener.set_nonblocking(true)?;
    // This fails if the runner has already ended.
    let runner = ProcessHandle::open(runner_pid).ok();

    let address = listener.local_addr()?;
    let path = address.as_pathname().ok_or(io::ErrorKind::NotFound)?;
    if let Some(directory) = path.parent() {
        socket::remove_stale(directory);
    }

    // Nothing is sent: the channel closes when the thread of the last connection has ended.
    let (is_open, until_all_closed) = mpsc::channel::<()>();
    loop {
        let has_run_ended = match &runner {
            Some(runner) => wait_for_connection_or_exit(&listener, runner)?,
            None => true,
        };
        accept_all(&listener, &is_open)?;
        if has_run_ended {
            break;
        }
    }

    // Proof of ownership: this process listens on the socket. If the file stays, a later run
    // removes it.
    let _ = fs::remove_file(path);
    drop(is_open);
    // A test process may still clean up after an interrupt. One that runs on is not listed.
    let _ = until_all_closed.recv_timeout(INTERRUPT_GRACE);
    Ok(())
}

/// Returns whether `runner` has exited.
fn wait_for_connection_or_exit(
    listener: &UnixListener,
    runner: &ProcessHandle,
) -> io::Result<bool> {
    let descriptors = vec![PollFd::new(listener, PollFlags::IN)];
    let flags = ProcessHandle::poll(&[runner], descriptors, UNLIMITED)?;
    Ok(flags.last() == Some(&true))
}

/// Starts a thread for each pending connection. The thread holds a clone of `is_open`.
fn accept_all(listener: &UnixListener, is_open: &mpsc::Sender<()>) -> io::Result<()> {
    loop {
        let connection = match listener.accept() {
            Ok((connection, _)) => connection,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error),
        };
        // On macOS, a connection inherits the mode of its listener.
        connection.set_nonblocking(false)?;

        let is_open = is_open.clone();
        // Without a thread, the connection closes, and only that test process is not watched.
        let _ = threads::spawn("peer-watcher", move || {
            watch(&connection);
            drop(is_open);
        });
    }
}

/// Lists the tests that are open when their process ends.
fn watch(connection: &UnixStream) {
    let messages = std::iter::from_fn(|| socket::receive(connection));
    if let Some(unfinished) = messages.last() {
        unfinished.list_crash();
    }
}
