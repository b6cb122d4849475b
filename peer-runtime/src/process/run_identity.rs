//! Identifies the test run. Under nextest, a run consists of many test processes.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use peer_base::util::setting;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::os::processes::{self, ProcessTableEntry};

/// A test run.
#[derive(Clone, Debug)]
pub struct RunIdentity {
    /// The process whose exit ends the run.
    pub leader_pid: u32,
    /// No other run has this id, not even in another container.
    pub id: String,
}

static CURRENT_RUN: OnceLock<RunIdentity> = OnceLock::new();
static WHOLE_RUN: OnceLock<RunIdentity> = OnceLock::new();

impl RunIdentity {
    /// Returns the run of nextest, or else the run of this executable.
    pub fn current() -> &'static Self {
        let alone = || Self {
            leader_pid: std::process::id(),
            id: format!("{:032x}", UnwrapErr(SysRng).random::<u128>()),
        };
        CURRENT_RUN.get_or_init(|| Self::from_nextest().unwrap_or_else(alone))
    }

    /// Like [`own`](Self::own), but all executables and doctests of one `cargo test` are one run.
    pub fn whole_invocation() -> &'static Self {
        let own = Self::current();
        WHOLE_RUN.get_or_init(|| {
            (!own.outlives_this_process())
                .then(Self::from_cargo)
                .flatten()
                .unwrap_or(own.clone())
        })
    }

    /// Makes this process a part of the runs that a test process has passed to it.
    pub fn inherit(own: Self, whole: Self) {
        CURRENT_RUN.get_or_init(|| own);
        WHOLE_RUN.get_or_init(|| whole);
    }

    /// Whether the run goes on after this process has exited.
    pub fn outlives_this_process(&self) -> bool {
        self.leader_pid != std::process::id()
    }

    /// Returns the name that all processes of the run give to the file for `key`.
    pub fn file_name(&self, prefix: &str, key: impl Hash) -> String {
        let mut hasher = DefaultHasher::new();
        (&self.id, key).hash(&mut hasher);
        format!("{prefix}{}-{:016x}", self.leader_pid, hasher.finish())
    }

    /// Lists the files in `directory` that have the [`file_name`](Self::file_name) of a run that
    /// has ended.
    pub fn stale_files(directory: &Path, prefix: &str) -> impl Iterator<Item = PathBuf> {
        let run_of = move |name: &str| name.strip_prefix(prefix)?.split_once('-')?.0.parse().ok();
        let all = std::fs::read_dir(directory).into_iter().flatten().flatten();
        all.filter(move |file| {
            file.file_name()
                .to_str()
                .and_then(run_of)
                .is_some_and(|pid| ProcessTableEntry::read(pid).is_none())
        })
        .map(|file| file.path())
    }

    /// Rustdoc, or a wrapper that has this executable among its arguments, may stand between cargo
    /// and the test. Any other process there has started a run of its own.
    fn from_cargo() -> Option<Self> {
        let own = processes::arguments(std::process::id())
            .into_iter()
            .next()?;
        // The executable of merged doctests starts itself for each of them.
        let is_wrapper = |pid| {
            runs_program(pid, "rustdoc")
                || processes::name(pid) == "rust_out"
                || processes::arguments(pid)
                    .iter()
                    .skip(1)
                    .any(|it| *it == own)
        };
        let pid = ancestors()
            .find(|pid| !is_wrapper(*pid))
            .filter(|pid| is_runner(*pid))?;
        Some(Self {
            leader_pid: pid,
            id: format!("{pid} {:?}", processes::start_time(pid)),
        })
    }

    fn from_nextest() -> Option<Self> {
        let id = setting::read_text("NEXTEST_RUN_ID")?;
        // A wrapper script may stand between nextest and the test.
        for pid in ancestors() {
            if is_nextest(pid) {
                return Some(Self {
                    leader_pid: pid,
                    id,
                });
            }
            if is_cargo(pid) {
                // A test has started another run, which has inherited the variable.
                return None;
            }
        }
        None
    }
}

fn ancestors() -> impl Iterator<Item = u32> {
    pid_and_ancestors(std::os::unix::process::parent_id())
}

/// Returns `pid` and its ancestors.
pub(crate) fn pid_and_ancestors(pid: u32) -> impl Iterator<Item = u32> {
    let parent = |pid: &u32| {
        ProcessTableEntry::read(*pid)
            .map(|it| it.parent)
            .filter(|it| *it > 0)
    };
    std::iter::successors(Some(pid), parent)
}

/// Whether the process `pid` runs the program `name`. A wrapper may have taken the name of its
/// file, and then passes that name as argument 0, or calls the file `.NAME-wrapped`, as in nixpkgs.
pub(crate) fn runs_program(pid: u32, name: &str) -> bool {
    let has_name = |path: &Vec<u8>| {
        let file = Path::new(OsStr::from_bytes(path)).file_name();
        let file = file.and_then(OsStr::to_str).unwrap_or_default();
        file.trim_start_matches('.').split("-wrapped").next() == Some(name)
    };
    processes::name(pid) == name || processes::arguments(pid).first().is_some_and(has_name)
}

/// Whether the process `pid` is cargo. Under any other file name, it puts its path into `CARGO`.
fn is_cargo(pid: u32) -> bool {
    let is_announced = || {
        let cargo = std::fs::canonicalize(std::env::var_os("CARGO")?).ok()?;
        Some(processes::executable(pid).canonicalize().ok()? == cargo)
    };
    runs_program(pid, "cargo") || is_announced() == Some(true)
}

/// Whether the process `pid` is nextest. Under any file name, its first argument is that of a cargo
/// subcommand.
pub fn is_nextest(pid: u32) -> bool {
    runs_program(pid, "cargo-nextest")
        || processes::arguments(pid)
            .get(1)
            .is_some_and(|it| it == b"nextest")
}

/// Whether the process `pid` is cargo or nextest.
pub(crate) fn is_runner(pid: u32) -> bool {
    is_cargo(pid) || is_nextest(pid)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_runner_is_recognized_behind_a_wrapper() {
        for (name, expected) in [
            ("/nix/bin/cargo", true),
            ("/nix/bin/.cargo-wrapped", true),
            ("..cargo-nextest-wrapped-wrapped", true),
            ("cargo-watch", false),
            ("/cargo/make", false),
        ] {
            let mut shell = Command::new("/bin/sh");
            shell.arg0(name).args(["-c", "echo; read line"]);
            let mut shell = shell
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            // The process has its arguments once it prints.
            shell.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
            let found = is_runner(shell.id());
            shell.kill().unwrap();
            shell.wait().unwrap();
            assert_eq!(found, expected, "{name}");
        }
    }
}
