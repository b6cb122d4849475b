//! Shared by the test targets: runs commands with a deadline, waits for processes, and creates temporary folders.

use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The deadline of every wait in a test; far longer than any of them takes.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct Ran {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    pub fn new(output: &Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self { code: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr) }
    }

    /// Standard output, then standard error.
    pub fn text(&self) -> String {
        format!("{}\n{}", self.stdout, self.stderr)
    }

    #[track_caller]
    pub fn passed(self) -> Self {
        assert_eq!(self.code, Some(0), "{}", self.text());
        self
    }

    #[track_caller]
    pub fn failed(self) -> Self {
        assert_eq!(self.code, Some(101), "{}", self.text());
        self
    }

    /// Asserts that all of `parts` were printed.
    #[track_caller]
    pub fn says(&self, parts: &[&str]) {
        says(self.text(), parts);
    }
}

/// Asserts that `text` contains all of `parts`.
#[track_caller]
pub fn says(text: impl ToString, parts: &[&str]) {
    let text = text.to_string();
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}

/// A command for [`run`]. It is killed after 60 s, or after 20 min if `LIMITS_FULL` is set; its status is then 124.
pub fn command(program: impl AsRef<Path>) -> Command {
    let mut command = Command::new("timeout");
    let seconds = if std::env::var_os("LIMITS_FULL").is_some() { "1200" } else { "60" };
    command.args(["--kill-after=1", seconds]).arg(program.as_ref());
    without_harness(&mut command);
    command
}

/// Removes settings that are meant for the harness of this test, not for the command.
pub fn without_harness(command: &mut Command) -> &mut Command {
    for name in [
        "PEER_BOOT_DEBUG",
        "PEER_FAIL_ON_SKIP",
        "GITHUB_STEP_SUMMARY",
        "RUST_TEST_NOCAPTURE",
        "RUST_TEST_THREADS",
        "RUST_TEST_SHUFFLE",
    ] {
        command.env_remove(name);
    }
    // The command gets its own budget of nodes. In a shared one it could wait for slots that this test holds.
    command.env("PEER_JOBS", "256").env("XDG_RUNTIME_DIR", scratch());
    // Its failures are expected, so they leave no bundles.
    command.env("PEER_DUMP_DIR", "");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"NEXTEST")) {
        command.env_remove(name);
    }
    command
}

pub fn run(command: &mut Command) -> Ran {
    Ran::new(&command.output().unwrap())
}

/// Runs `wait` on its own thread, and panics if it exceeds the deadline.
#[track_caller]
pub fn within<T: Send + 'static>(what: &str, wait: impl FnOnce() -> T + Send + 'static) -> T {
    let (done, result) = mpsc::channel();
    thread::spawn(move || done.send(wait()));
    match result.recv_timeout(DEADLINE) {
        Ok(value) => value,
        Err(error) => panic!("waited for {what}: {error}"),
    }
}

/// A temporary folder, removed when this is dropped.
#[derive(Debug)]
pub struct Folder(PathBuf);

impl Folder {
    pub fn new() -> Self {
        loop {
            let path = std::env::temp_dir().join(peer::random_name("peer-test"));
            match std::fs::create_dir(&path) {
                Ok(()) => return Self(path),
                // A killed process that had the same pid left this folder behind.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => panic!("{}: {error}", path.display()),
            }
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Creates a fifo in this folder.
    pub fn fifo(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
        path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // A folder that cannot be removed does not fail the test.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Sends a signal to a process.
pub fn signal(name: &str, pid: u32) {
    let signal = match name {
        "ABRT" => Signal::ABORT,
        "CONT" => Signal::CONT,
        "INT" => Signal::INT,
        "KILL" => Signal::KILL,
        "QUIT" => Signal::QUIT,
        "SEGV" => Signal::SEGV,
        "STOP" => Signal::STOP,
        "TERM" => Signal::TERM,
        _ => panic!("SIG{name} is not in this list"),
    };
    let pid = Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    kill_process(pid, signal).unwrap_or_else(|error| panic!("SIG{name} to {pid:?}: {error}"));
}

/// Completes when the process `pid` has ended.
pub async fn ended(pid: u32) {
    let raw = Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    let pidfd = match pidfd_open(raw, PidfdFlags::empty()) {
        Ok(pidfd) => pidfd,
        Err(rustix::io::Errno::NOSYS) => return ended_without_pidfd(pid).await,
        Err(_) => return,
    };
    #[expect(deprecated, reason = "it is sound for an `OwnedFd`, and its replacement is unsafe")]
    let pidfd: AsyncFd<OwnedFd> = AsyncFd::with_interest(pidfd, Interest::READABLE).unwrap();
    let ended = tokio::time::timeout(DEADLINE, pidfd.readable()).await;
    assert!(ended.is_ok(), "process {pid} is still alive");
}

/// `.ci/platforms` refuses pidfds, so no event reports the end.
async fn ended_without_pidfd(pid: u32) {
    let is_zombie = |status: String| status.contains("State:\tZ") && status.contains("Threads:\t1\n");
    let has_ended = || std::fs::read_to_string(format!("/proc/{pid}/status")).ok().is_none_or(is_zombie);
    let (begin, mut interval) = (std::time::Instant::now(), tokio::time::interval(Duration::from_millis(5)));
    while !has_ended() {
        assert!(begin.elapsed() < DEADLINE, "process {pid} is still alive");
        interval.tick().await;
    }
}

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// Cargo's temporary directory. Cargo names it only to test targets, which run from `deps` in their profile's directory.
pub fn scratch() -> PathBuf {
    std::env::current_exe().unwrap().ancestors().take(4).last().unwrap().join("tmp")
}
