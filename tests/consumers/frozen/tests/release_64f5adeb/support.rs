//! Runs this executable again, and finds the stored files.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use peer::prelude::*;

pub const LONG: Duration = Duration::from_secs(30);
/// The exit code of a run in which a test failed.
pub const FAILED: i32 = 101;
/// The exit code of a run with an invalid flag or variable.
pub const REFUSED: i32 = 2;

pub fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/release_64f5adeb/stored").join(name)
}

#[track_caller]
pub fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

pub struct Run {
    /// Standard output, and then standard error.
    pub text: String,
    dumps: PathBuf,
}

/// Runs this executable with slots and bundles of its own, and checks its exit code.
#[track_caller]
pub fn run(arguments: &str, variables: &[(&str, &str)], code: i32) -> Run {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    let directory = priv_dir().unwrap();
    let dumps = directory.join(format!("dumps-{}", RUNS.fetch_add(1, Ordering::Relaxed)));
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env_clear().env("XDG_RUNTIME_DIR", &directory).env("PEER_DUMP_DIR", &dumps);
    command
        .env("CARGO_MANIFEST_DIR", env!("CARGO_MANIFEST_DIR"))
        .current_dir(directory)
        .envs(variables.iter().copied());
    let output = command.args(arguments.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments} {variables:?}\n{text}");
    Run { text, dumps }
}

/// Runs an ignored test that fails on purpose, and returns its bundle.
#[track_caller]
pub fn bundle_of(test: &str, variables: &[(&str, &str)]) -> PathBuf {
    run(&format!("--ignored --exact {test}"), variables, FAILED).bundle()
}

impl Run {
    #[track_caller]
    pub fn says(&self, part: &str) -> &Self {
        assert!(self.text.contains(part), "`{part}` is missing from:\n{}", self.text);
        self
    }

    /// Returns the bundle of the last attempt, and removes the directories that the failed attempts have kept.
    #[track_caller]
    pub fn bundle(&self) -> PathBuf {
        let entries = |directory: PathBuf| directory.read_dir().into_iter().flatten().map(|it| it.unwrap().path());
        let mut last = None;
        for bundle in entries(self.dumps.clone())
            .flat_map(entries)
            .flat_map(entries)
            .filter(|path| path.join("summary.json").exists())
        {
            let summary: serde_json::Value = serde_json::from_str(&read(bundle.join("summary.json"))).unwrap();
            if let Some(directory) = summary["directory"].as_str() {
                std::fs::remove_dir_all(directory).unwrap();
            }
            if summary["retried"] == false {
                last = Some(bundle);
            }
        }
        last.unwrap_or_else(|| panic!("the run left no bundle:\n{}", self.text))
    }
}

/// Skips the group if the kernel refuses networks or disks. With `CI`, fails it.
#[cfg(feature = "faults")]
pub async fn require_networks_and_disks() -> peer::Result {
    #[remote]
    async fn refusal() -> Option<String> {
        let error = match peer::Net::create().await {
            Ok(_) => ct_peer!({ disk: true }).await.err(),
            Err(error) => Some(error),
        };
        error.map(|error| error.to_string())
    }

    // In a node, the network does not become that of the group.
    let probe = ct_peer!().await?;
    if let Some(why) = probe.call(refusal, ()).timeout(LONG).await? {
        assert!(std::env::var_os("CI").is_none(), "{why}");
        skip(why);
    }
    Ok(probe.stop().await?)
}
