//! One run of the command whose exit status shows whether a program is ready.

use std::io;
use std::time::Duration;

use rustix::io::Errno;
use tokio::sync::watch;

use super::super::last_output::Tail;
use crate::diag::reason::Reason;
use crate::process::client::Spawned;
use crate::protocol::link::reader::Reader;
use crate::util::io_thread;
use crate::util::timeouts::{Deadline, GONE, KILLED, display};

/// One run of a program's probe; then it is killed.
const PROBE: Duration = Duration::from_secs(5);

/// The lines of its output in an error.
const LINES: usize = 10;

pub(super) enum Probed {
    Passed,
    /// How it ended, and what it printed.
    Failed(String),
    /// It cannot be executed, and a retry would not help.
    Impossible(io::Error),
    /// The program has ended.
    Ended,
}

/// Waits until the command ends, its time is over, or the program that it checks has ended.
pub(super) async fn run(spawned: io::Result<Spawned>, ending: &mut watch::Receiver<bool>) -> Probed {
    let Spawned { process, stdin, console, .. } = match spawned {
        Ok(spawned) => spawned,
        Err(error) if is_lasting(&error) => return Probed::Impossible(error),
        Err(error) => return Probed::Failed(format!("cannot execute it: {error}")),
    };
    drop(stdin);
    let mut tail = Tail::default();
    let mut buffer = vec![0; 4 << 10];
    // Without its output, the exit status is enough.
    let reader = console.and_then(|console| Reader::new(console).ok());
    let mut is_open = reader.is_some();
    let limit = Deadline::after(PROBE);
    let over = loop {
        tokio::select! {
            biased;
            _ = process.ended() => break None,
            () = io_thread::is_set(ending) => break Some(Probed::Ended),
            () = limit.passed() => {
                break Some(Probed::Failed(format!("still running after {}: killed", display(PROBE))));
            }
            read = read(reader.as_ref(), &mut buffer), if is_open => match read {
                0 => is_open = false,
                bytes => tail.push(&buffer[..bytes]),
            },
        }
        // A probe that prints without pause must not keep the I/O thread busy.
        tokio::task::yield_now().await;
    };
    if over.is_some() {
        process.kill();
    }
    // Another user may own the process, or it may hang in the kernel.
    let status = io_thread::within(Deadline::after(KILLED), process.ended()).await;
    if status.is_some() {
        // Its descendants end with it. What they print must be read: until then, a host does not report their end.
        let drained = async {
            while is_open {
                match read(reader.as_ref(), &mut buffer).await {
                    0 => is_open = false,
                    bytes => tail.push(&buffer[..bytes]),
                }
            }
        };
        io_thread::within(Deadline::after(GONE), async { tokio::join!(process.gone(), drained) }).await;
    }
    let printed = match tail.lines(LINES) {
        text if text.is_empty() => String::new(),
        text => format!(", and it printed:\n{text}"),
    };
    match (over, status) {
        (Some(Probed::Failed(how)), _) => Probed::Failed(format!("{how}{printed}")),
        (Some(over), _) => over,
        (None, Some(Reason::Exited(0))) => Probed::Passed,
        (None, Some(how)) => Probed::Failed(format!("{how}{printed}")),
        (None, None) => Probed::Failed("its exit status is unknown".to_owned()),
    }
}

fn is_lasting(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory)
        || error.raw_os_error() == Some(Errno::NOEXEC.raw_os_error())
}

async fn read(reader: Option<&Reader>, buffer: &mut [u8]) -> usize {
    match reader {
        // Output that cannot be read has ended.
        Some(reader) => reader.read(buffer).await.unwrap_or_default(),
        None => 0,
    }
}
