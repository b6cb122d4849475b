//! Runs blocking work and short commands on threads, so that any executor can await them.
//!
//! The commands are no peers: they would crowd the test's report, and some run after its scope has ended.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use super::error::{Error, Result};

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    // The box lets the compiler generate the code of a thread only once.
    let work: Box<dyn FnOnce() + Send> = Box::new(work);
    std::thread::Builder::new().name("peer-servers".to_owned()).spawn(work).map(drop)
}

pub(super) async fn unblocked<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let (sender, result) = tokio::sync::oneshot::channel();
    spawn(move || drop(sender.send(work()))).map_err(|error| Error::new(format!("cannot start a thread: {error}")))?;
    result.await.map_err(|_| Error::new("a thread of `peer::servers` has panicked"))?
}

enum Event {
    /// Standard output (0) or standard error (1) has ended.
    Read(usize, io::Result<Vec<u8>>),
    Cancelled,
}

struct CancelOnDrop(Sender<Event>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        // Fails if the command has already ended.
        let _ = self.0.send(Event::Cancelled);
    }
}

/// Returns a command for [`output`] that ends with this process, even after SIGKILL. Its standard error is a socket, and
/// a subshell kills its process group when the other side closes.
pub(super) fn tethered(program: impl AsRef<OsStr>) -> Command {
    let script = r#"{ read _; kill -9 0; } <&2 & "$0" "$@"; code=$?; exec 2>&-; kill -9 $!; wait; exit $code"#;
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).arg(program).process_group(0);
    command
}

/// Runs a [`tethered`] command to its end. Kills it after `limit`, or if the future is dropped.
pub(super) async fn output(mut command: Command, input: Vec<u8>, limit: Duration) -> Result<Output> {
    let (sender, events) = mpsc::channel();
    let _cancel = CancelOnDrop(sender.clone());
    let program = PathBuf::from(command.get_args().nth(2).unwrap_or_default());
    let run = move || {
        let (stderr, theirs) = UnixStream::pair()?;
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(OwnedFd::from(theirs)).spawn()?;
        // It still has the child's side of the socket.
        drop(command);
        let streams = connect(&mut child, stderr, input, &sender).and_then(|()| collect(&events, limit));
        if streams.is_err() {
            // Fails if the group has just ended.
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        }
        let status = child.wait()?;
        streams.map(|[stdout, stderr]| Output { status, stdout, stderr })
    };
    unblocked(move || run().map_err(|error| Error::file("run", &program, &error))).await
}

fn connect(child: &mut Child, stderr: UnixStream, input: Vec<u8>, sender: &Sender<Event>) -> io::Result<()> {
    let (mut stdin, stdout) = child.stdin.take().zip(child.stdout.take()).expect("both streams are pipes");
    let pipes: [Box<dyn Read + Send>; 2] = [Box::new(stdout), Box::new(stderr)];
    for (stream, mut pipe) in pipes.into_iter().enumerate() {
        let (sender, mut bytes) = (sender.clone(), Vec::new());
        spawn(move || drop(sender.send(Event::Read(stream, pipe.read_to_end(&mut bytes).map(|_| bytes)))))?;
    }
    // If the command stops reading, its exit status tells why.
    spawn(move || drop(stdin.write_all(&input)))
}

fn collect(events: &Receiver<Event>, limit: Duration) -> io::Result<[Vec<u8>; 2]> {
    let (begin, mut streams) = (Instant::now(), [Vec::new(), Vec::new()]);
    for _ in 0..2 {
        match events.recv_timeout(limit.saturating_sub(begin.elapsed())) {
            Ok(Event::Read(stream, bytes)) => streams[stream] = bytes?,
            Ok(Event::Cancelled) => return Err(io::ErrorKind::Interrupted.into()),
            Err(_) => return Err(io::Error::other(format!("it did not finish within {limit:?}"))),
        }
    }
    Ok(streams)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_and_output_may_exceed_a_pipe() {
        let ran = crate::block_on(output(tethered("cat"), vec![7; 1 << 20], Duration::from_secs(60)));
        assert_eq!(ran.unwrap().stdout.len(), 1 << 20);
    }

    #[test]
    fn a_command_ends_at_its_deadline() {
        let mut sleep = tethered("sleep");
        sleep.arg("1000");
        let error = crate::block_on(output(sleep, Vec::new(), Duration::ZERO)).unwrap_err();
        assert!(error.to_string().contains("did not finish"), "{error}");
    }
}
