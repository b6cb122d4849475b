//! Runs commands with a deadline, isolated from the settings of the calling test.

use std::io::{ErrorKind, Read};
use std::path::Path;
use std::process::{Child, Command, Output};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use crate::installed::FAIL_IF_UNAVAILABLE;
use crate::os;
use crate::paths::scratch;
use crate::process_table::descendants;
use crate::ran::Ran;

/// The deadline of [`run`]. A command may build the workspace on a busy machine.
const RUN_LIMIT: Duration = Duration::from_secs(60 * 60);

/// The deadline of [`run`] if one of [`SCALES`] is set.
const SCALED_RUN_LIMIT: Duration = Duration::from_secs(24 * 60 * 60);

/// The variables that make tests longer.
const SCALES: [&str; 13] = [
    "CLOCK_STARTS",
    "DISK_ROUNDS",
    "DISK_STATES",
    "HOSTS_FILES",
    "HOSTS_ROUNDS",
    "LIMITS_FULL",
    "NEMESIS_SECONDS",
    "NETWORK_KILLS",
    "NETWORK_ROUNDS",
    "PEER_TIMETRAP_FACTOR",
    "READ_ROUNDS",
    "REDIS_STORMS",
    "SURVIVAL_ROUNDS",
];

/// The variables that are meant for the harness of this test, not for a command that it runs.
const HARNESS_VARIABLES: [&str; 8] = [
    "PEER_BOOT_DEBUG",
    "PEER_FAIL_ON_SKIP",
    "PEER_STRICT",
    "GITHUB_STEP_SUMMARY",
    "RUST_TEST_NOCAPTURE",
    "RUST_TEST_THREADS",
    "RUST_TEST_SHUFFLE",
    "RUSTUP_TOOLCHAIN_SOURCE",
];

/// An output stream of a process.
#[derive(Clone, Copy)]
pub(crate) enum Stream {
    Stdout,
    Stderr,
}

/// Bytes that a process has written to a stream.
struct Chunk {
    stream: Stream,
    bytes: Vec<u8>,
}

/// A command for [`run`]. It is killed after 60 s, or after 20 min if `LIMITS_FULL` is set; its
/// status is then 124. On Windows, only [`run`] enforces that limit, and panics.
pub fn command(program: impl AsRef<Path>) -> Command {
    let seconds = if std::env::var_os("LIMITS_FULL").is_some() {
        1200
    } else {
        60
    };
    let mut command = os::limited_command(program.as_ref(), Duration::from_secs(seconds));
    without_harness(&mut command);
    command
}

/// Removes settings that are meant for the harness of this test, not for the command.
pub fn without_harness(command: &mut Command) -> &mut Command {
    for name in HARNESS_VARIABLES {
        command.env_remove(name);
    }
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"NEXTEST") {
            command.env_remove(name);
        }
    }
    if std::env::var("PEER_FAIL_ON_SKIP").is_ok_and(|value| value == "1") {
        command.env(FAIL_IF_UNAVAILABLE, "1");
    }

    // The command gets its own budget of nodes. In a shared one it could wait for slots that this
    // test holds.
    command
        .env("PEER_JOBS", "256")
        .env("XDG_RUNTIME_DIR", scratch());
    // Its failures are expected, so they leave no bundles.
    command.env("PEER_DUMP_DIR", "");
    command
}

/// Runs a command as [`Command::output`] does. After an hour, or a day if a variable makes the
/// tests longer, it kills the command and panics.
#[track_caller]
pub fn run(command: &mut Command) -> Ran {
    let is_scaled = SCALES.iter().any(|name| std::env::var_os(name).is_some());
    let limit = if is_scaled {
        SCALED_RUN_LIMIT
    } else {
        RUN_LIMIT
    };
    run_within(os::unenforced_limit(command).unwrap_or(limit), command)
}

/// Runs a command until it has exited and its output has ended. After `limit`, it kills the command
/// and its descendants, and panics with the output so far.
#[track_caller]
pub fn run_within(limit: Duration, command: &mut Command) -> Ran {
    let deadline = Instant::now() + limit;
    let spawned = os::with_default_streams(command).spawn();
    let mut child = spawned.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let chunks = watch(&mut child);

    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let has_ended = loop {
        let Some(remaining) = deadline.checked_duration_since(Instant::now()) else {
            break false;
        };
        match chunks.recv_timeout(remaining) {
            Ok(Chunk { stream, bytes }) => match stream {
                Stream::Stdout => stdout.extend(bytes),
                Stream::Stderr => stderr.extend(bytes),
            },
            Err(RecvTimeoutError::Disconnected) => break true,
            Err(RecvTimeoutError::Timeout) => break false,
        }
    };
    if !has_ended {
        kill_with_descendants(&child);
    }

    let ran = Ran::new(&Output {
        status: child.wait().unwrap(),
        stdout,
        stderr,
    });
    assert!(
        has_ended,
        "{command:?} did not finish within {limit:?}; its output so far:\n{}",
        ran.text()
    );
    ran
}

/// Closes the child's input, and returns a channel with its output. The channel disconnects when
/// both streams have ended and the child has exited.
fn watch(child: &mut Child) -> Receiver<Chunk> {
    let (sender, chunks) = mpsc::channel();
    if let Some(pipe) = child.stdout.take() {
        forward(pipe, Stream::Stdout, sender.clone());
    }
    if let Some(pipe) = child.stderr.take() {
        forward(pipe, Stream::Stderr, sender.clone());
    }
    drop(child.stdin.take());

    let wait_for_exit = os::exit_waiter(child);
    thread::spawn(move || {
        wait_for_exit();
        drop(sender);
    });
    chunks
}

/// Sends what arrives in a pipe to `chunks`, on a new thread, until the pipe ends.
fn forward(mut pipe: impl Read + Send + 'static, stream: Stream, chunks: Sender<Chunk>) {
    thread::spawn(move || {
        let mut buffer = [0; 8192];
        loop {
            let bytes = match pipe.read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Ok(0) | Err(_) => break,
                Ok(length) => buffer[..length].to_vec(),
            };
            let sent = chunks.send(Chunk { stream, bytes });
            if sent.is_err() {
                break;
            }
        }
        // Close the pipe before the channel disconnects, so that it is closed when `run` returns.
        drop(pipe);
    });
}

/// Kills the descendants, too, because the child is often a wrapper, such as `timeout` or cargo.
fn kill_with_descendants(child: &Child) {
    for pid in std::iter::once(child.id()).chain(descendants(child.id())) {
        os::kill_if_running(pid);
    }
}
