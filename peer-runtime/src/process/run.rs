//! Identifies the test run. Under nextest, a run consists of many test processes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use peer_base::util::setting;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::os::processes::{self, Seen};

/// A test run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The process whose exit ends the run.
    pub pid: u32,
    /// No other run has this id, not even in another container.
    pub id: String,
}

static OWN: OnceLock<Run> = OnceLock::new();
static WHOLE: OnceLock<Run> = OnceLock::new();

impl Run {
    /// Returns the run of nextest, or else the run of this executable.
    pub fn own() -> &'static Self {
        let alone = || Self {
            pid: std::process::id(),
            id: format!("{:032x}", UnwrapErr(SysRng).random::<u128>()),
        };
        OWN.get_or_init(|| Self::of_nextest().unwrap_or_else(alone))
    }

    /// Like [`own`](Self::own), but all executables and doctests of one `cargo test` are one run.
    pub fn whole() -> &'static Self {
        let own = Self::own();
        WHOLE.get_or_init(|| {
            (!own.outlives_this_process())
                .then(Self::of_cargo)
                .flatten()
                .unwrap_or(own.clone())
        })
    }

    /// Makes this process a part of the runs that a test process has passed to it.
    pub fn join(own: Self, whole: Self) {
        OWN.get_or_init(|| own);
        WHOLE.get_or_init(|| whole);
    }

    /// Whether the run goes on after this process has exited.
    pub fn outlives_this_process(&self) -> bool {
        self.pid != std::process::id()
    }

    /// Returns the name that all processes of the run give to the file for `key`.
    pub fn file_name(&self, prefix: &str, key: impl Hash) -> String {
        let mut hasher = DefaultHasher::new();
        (&self.id, key).hash(&mut hasher);
        format!("{prefix}{}-{:016x}", self.pid, hasher.finish())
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
                .is_some_and(|pid| Seen::read(pid).is_none())
        })
        .map(|file| file.path())
    }

    /// Rustdoc, or a wrapper that has this executable among its arguments, may stand between cargo
    /// and the test. Any other process there has started a run of its own.
    fn of_cargo() -> Option<Self> {
        let own = processes::arguments(std::process::id())
            .into_iter()
            .next()?;
        // The executable of merged doctests starts itself for each of them.
        let is_wrapper = |pid| {
            matches!(&*processes::name(pid), "rustdoc" | "rust_out")
                || processes::arguments(pid)
                    .iter()
                    .skip(1)
                    .any(|it| *it == own)
        };
        let pid = ancestors()
            .find(|pid| !is_wrapper(*pid))
            .filter(|pid| is_runner(*pid))?;
        Some(Self {
            pid,
            id: format!("{pid} {:?}", processes::start_time(pid)),
        })
    }

    fn of_nextest() -> Option<Self> {
        let id = setting::text("NEXTEST_RUN_ID")?;
        // A wrapper script may stand between nextest and the test.
        for pid in ancestors() {
            match &*processes::name(pid) {
                _ if is_nextest(pid) => return Some(Self { pid, id }),
                // A test has started another run, which has inherited the variable.
                "cargo" => return None,
                _ => {}
            }
        }
        None
    }
}

fn ancestors() -> impl Iterator<Item = u32> {
    let parent = |pid: &u32| Seen::read(*pid).map(|it| it.parent).filter(|it| *it > 0);
    std::iter::successors(Some(std::os::unix::process::parent_id()), parent)
}

/// Whether the process `pid` is nextest. Under any file name, its first argument is that of a cargo
/// subcommand.
pub fn is_nextest(pid: u32) -> bool {
    processes::name(pid) == "cargo-nextest"
        || processes::arguments(pid)
            .get(1)
            .is_some_and(|it| it == b"nextest")
}

/// Whether the process `pid` is cargo or nextest.
pub(crate) fn is_runner(pid: u32) -> bool {
    processes::name(pid) == "cargo" || is_nextest(pid)
}
