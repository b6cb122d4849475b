//! Runs blocking work and short commands on threads, so that any executor can await them.
//!
//! The commands are no peers: they would crowd the test's report, and some run after its scope has
//! ended.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::error::{Error, Result};

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    // The box lets the compiler generate the code of a thread only once.
    let work: Box<dyn FnOnce() + Send> = Box::new(work);
    std::thread::Builder::new()
        .name("peer-servers".to_owned())
        .spawn(work)
        .map(drop)
}

pub(super) async fn unblocked<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, result) = oneshot::channel();
    spawn(move || drop(sender.send(work())))
        .map_err(|error| Error::new(format!("cannot start a thread: {error}")))?;
    result
        .await
        .map_err(|_| Error::new("a thread of `peer::servers` has panicked"))?
}

/// Our side of the standard error of a [`tethered`] command. Its drop kills the command.
struct Tether(UnixStream);

impl Drop for Tether {
    fn drop(&mut self) {
        // May fail if the command has ended.
        let _ = self.0.shutdown(Shutdown::Write);
    }
}

/// Returns a command for [`output`] that ends with this process, even after SIGKILL. Its standard
/// error is a socket, and a subshell kills its process group when the other side closes.
pub(super) fn tethered(program: impl AsRef<OsStr>) -> Command {
    let script = r#"{ read _; kill -9 0; } <&2 & "$0" "$@"; code=$?; exec 2>&-; kill -9 $!; wait; exit $code"#;
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).arg(program).process_group(0);
    command
}

/// Runs a [`tethered`] command to its end. Kills it after `limit`, or if the future is dropped.
pub(super) async fn output(
    mut command: Command,
    input: Vec<u8>,
    limit: Duration,
) -> Result<Output> {
    let program = PathBuf::from(command.get_args().nth(2).unwrap_or_default());
    let failed = move |error| Error::file("run", &program, &error);
    let (ours, theirs) = UnixStream::pair().map_err(&failed)?;
    let _cancel = Tether(ours.try_clone().map_err(&failed)?);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(OwnedFd::from(theirs));
    unblocked(move || run(command, Tether(ours), input, limit).map_err(&failed)).await
}

fn run(
    mut command: Command,
    tether: Tether,
    input: Vec<u8>,
    limit: Duration,
) -> io::Result<Output> {
    tether.0.set_read_timeout(Some(limit))?;
    let mut child = command.spawn()?;
    // It still has the child's side of the socket.
    drop(command);
    let (mut stdin, (sender, stderr)) = (
        child.stdin.take().expect("it is a pipe"),
        oneshot::channel(),
    );
    // If the command stops reading, its exit status tells why.
    spawn(move || drop(stdin.write_all(&input)))?;
    spawn(move || drop(sender.send(watch(tether, limit))))?;
    let output = child.wait_with_output()?;
    Ok(Output {
        stderr: crate::block_on(stderr).map_err(|_| io::ErrorKind::BrokenPipe)??,
        ..output
    })
}

/// Reads standard error until it ends or the time is up.
fn watch(mut tether: Tether, limit: Duration) -> io::Result<Vec<u8>> {
    let (begin, mut bytes, mut buffer) = (Instant::now(), Vec::new(), [0; 4096]);
    while begin.elapsed() < limit {
        match tether.0.read(&mut buffer) {
            Ok(0) => return Ok(bytes),
            Ok(length) => bytes.extend_from_slice(&buffer[..length]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::other(format!(
        "it did not finish within {limit:?}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_and_output_may_exceed_a_pipe() {
        let ran = crate::block_on(output(
            tethered("cat"),
            vec![7; 1 << 20],
            Duration::from_secs(60),
        ));
        assert_eq!(ran.unwrap().stdout.len(), 1 << 20);
    }

    #[test]
    fn a_command_ends_at_its_deadline() {
        let mut sleep = tethered("sleep");
        sleep.arg("1000");
        let error =
            crate::block_on(output(sleep, Vec::new(), Duration::from_millis(1))).unwrap_err();
        assert!(error.to_string().contains("did not finish"), "{error}");
    }
}
