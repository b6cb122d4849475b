//! Runs the probe command, whose exit status shows whether a program is ready.

use std::io;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{DESCENDANTS_EXIT_TIMEOUT, Deadline, SIGKILL_TIMEOUT};
use peer_node::protocol::link::reader::AsyncFdReader;
use rustix::io::Errno;

use super::status::{ReadyCheckInterrupt, ReadyStatus};
use crate::options::Exec;
use crate::output::tail::OutputTail;
use crate::process::client::SpawnedProcess;

/// Number of lines of the probe's output that an error includes.
const MAX_QUOTED_LINES: usize = 10;

/// Waits until the probe command exits, and collects its output in `tail`. Kills the command when
/// `interrupt` completes.
pub(super) async fn wait_for_result(
    command: &Exec,
    spawned: io::Result<SpawnedProcess>,
    tail: &Mutex<OutputTail>,
    mut interrupt: ReadyCheckInterrupt<'_>,
) -> ReadyStatus {
    let failed = |how: String| ReadyStatus::not_yet(format!("its last run: {how}"));
    let SpawnedProcess {
        process,
        stdin,
        console,
        ..
    } = match spawned {
        Ok(spawned) => spawned,
        Err(error) => {
            let problem = format!("cannot execute the probe {command}: {error}");
            let retry = || failed(format!("cannot execute it: {error}"));
            return hint_if_permanent(&error)
                .map_or_else(retry, |hint| ReadyStatus::Never { problem, hint });
        }
    };
    drop(stdin);
    let mut buffer = vec![0; 4 << 10];
    // If the probe's output cannot be read, continue without it, because the exit status is enough.
    let reader = console.and_then(|console| AsyncFdReader::new(console).ok());
    let mut is_open = reader.is_some();
    let is_interrupted = loop {
        tokio::select! {
            biased;
            _ = process.ended() => break false,
            () = &mut interrupt => break true,
            read = read(reader.as_ref(), &mut buffer), if is_open => match read {
                0 => is_open = false,
                bytes => tail.lock().push(&buffer[..bytes]),
            },
        }
        // Yield, so that a probe that prints continuously cannot monopolize the I/O thread.
        tokio::task::yield_now().await;
    };
    if is_interrupted {
        process.kill();
    }
    // Limit the wait, because the kill has no effect if another user owns the process or if the
    // process hangs in the kernel.
    let status = io_thread::within(Deadline::after(SIGKILL_TIMEOUT), process.ended()).await;
    if status.is_some() {
        // Wait until the probe's descendants have been killed too. Keep reading their output
        // meanwhile, because a remote host reports their exit only after all output has been read.
        let drained = async {
            while is_open {
                match read(reader.as_ref(), &mut buffer).await {
                    0 => is_open = false,
                    bytes => tail.lock().push(&buffer[..bytes]),
                }
            }
        };
        io_thread::within(Deadline::after(DESCENDANTS_EXIT_TIMEOUT), async {
            tokio::join!(process.gone(), drained)
        })
        .await;
    }
    match status {
        _ if is_interrupted => ReadyStatus::Interrupted,
        Some(Reason::Exited(0)) => ReadyStatus::Ready,
        Some(how) => failed(format!("{how}{}", quote_output(tail))),
        None => failed("its exit status is unknown".to_owned()),
    }
}

/// Returns the end of a sentence about a run of the probe, with its last output.
pub(super) fn quote_output(tail: &Mutex<OutputTail>) -> String {
    match tail.lock().last_lines(MAX_QUOTED_LINES) {
        text if text.is_empty() => String::new(),
        text => format!(", and it printed:\n{text}"),
    }
}

/// Returns a hint for the user if `error` is permanent, meaning that another attempt to execute the
/// probe would also fail.
fn hint_if_permanent(error: &io::Error) -> Option<&'static str> {
    Some(match error.kind() {
        io::ErrorKind::NotFound => {
            "install the program of the probe; write its arguments as a list, as in \
            `Ready::Probe((\"redis-cli\", [\"ping\"]))`"
        }
        io::ErrorKind::PermissionDenied => {
            "set the probe's program to a file that this user may execute"
        }
        io::ErrorKind::NotADirectory => {
            "do not remove the program's working directory before the program is ready"
        }
        _ if Errno::from_io_error(error) == Some(Errno::NOEXEC) => {
            "if the probe is a script, add a `#!` line"
        }
        _ => return None,
    })
}

async fn read(reader: Option<&AsyncFdReader>, buffer: &mut [u8]) -> usize {
    match reader {
        // Treat a read error as the end of the output.
        Some(reader) => reader.read(buffer).await.unwrap_or_default(),
        None => 0,
    }
}
