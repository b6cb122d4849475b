//! A command that keeps running, and answers one input after another.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use super::blocking::{self, ShutdownOnDrop, ThreadResult};

/// How long a command may take to exit at the end of its input. It is then killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A running [tethered](blocking::tethered_command) command. Dropping it ends the command.
pub(super) struct InteractiveCommand {
    /// A thread writes the input, because the command may wait until its output is read.
    input: Option<Sender<Vec<u8>>>,
    stdout: BufReader<UnixStream>,
    stderr: ThreadResult<Vec<u8>>,
    status: ThreadResult<ExitStatus>,
    _tether: ShutdownOnDrop,
}

pub(super) enum CommandAnswer {
    Output(Vec<u8>),
    Exited { status: ExitStatus, stderr: Vec<u8> },
}

impl InteractiveCommand {
    /// The command may be silent for up to `limit` while it works on an input.
    pub(super) fn start(mut command: Command, limit: Duration) -> io::Result<Self> {
        let (stdin, their_stdin) = UnixStream::pair()?;
        let (stdout, their_stdout) = UnixStream::pair()?;
        let (stderr, their_stderr) = UnixStream::pair()?;
        stdout.set_read_timeout(Some(limit))?;
        let tether = ShutdownOnDrop(stderr.try_clone()?);

        let mut child = command
            .stdin(OwnedFd::from(their_stdin))
            .stdout(OwnedFd::from(their_stdout.try_clone()?))
            .stderr(OwnedFd::from(their_stderr.try_clone()?))
            .spawn()?;
        let status = blocking::in_background(move || {
            let _closed_at_exit = [ShutdownOnDrop(their_stdout), ShutdownOnDrop(their_stderr)];
            child.wait()
        })?;

        let (input, inputs) = mpsc::channel::<Vec<u8>>();
        blocking::spawn_thread(move || {
            let mut stdin = ShutdownOnDrop(stdin);
            for bytes in inputs {
                // If the command stops reading, its exit status tells why.
                let _ = stdin.0.write_all(&bytes);
            }
        })?;

        Ok(Self {
            input: Some(input),
            stdout: BufReader::new(stdout),
            stderr: blocking::read_all(stderr)?,
            status,
            _tether: tether,
        })
    }

    /// Sends `input`, and returns the output before the line `end_mark`.
    pub(super) fn ask(&mut self, input: Vec<u8>, end_mark: &str) -> io::Result<CommandAnswer> {
        if let Some(writer) = &self.input {
            writer.send(input).map_err(io::Error::other)?;
        }

        let last_line = format!("{end_mark}\n");
        let mut output = Vec::new();
        while self.stdout.read_until(b'\n', &mut output)? > 0 {
            if output.ends_with(last_line.as_bytes()) {
                output.truncate(output.len() - last_line.len());
                return Ok(CommandAnswer::Output(output));
            }
        }
        Ok(CommandAnswer::Exited {
            status: self.status.recv().map_err(io::Error::other)??,
            stderr: self.stderr.recv().map_err(io::Error::other)??,
        })
    }
}

impl Drop for InteractiveCommand {
    fn drop(&mut self) {
        self.input = None;
        // If the command does not exit, the tether kills it.
        let _ = self.status.recv_timeout(EXIT_TIMEOUT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_stay_apart_until_the_exit() {
        let limit = Duration::from_secs(60);
        let mut shell = InteractiveCommand::start(blocking::tethered_command("sh"), limit).unwrap();
        let mut ask = |script: &str| {
            let input = format!("{script}echo end\n");
            shell.ask(input.into(), "end").unwrap()
        };

        let larger_than_a_socket = format!("echo {}\n", "a".repeat(999)).repeat(1_000);
        assert!(
            matches!(ask(&larger_than_a_socket), CommandAnswer::Output(it) if it.len() == 1_000_000)
        );
        assert!(matches!(ask("echo b\n"), CommandAnswer::Output(it) if it == b"b\n"));
        let CommandAnswer::Exited { status, stderr } = ask("echo c >&2; exit 3\n") else {
            panic!("the shell is still running");
        };
        assert_eq!((status.code(), &stderr[..]), (Some(3), &b"c\n"[..]));
    }
}
