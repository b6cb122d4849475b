//! One run of another test target.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use peer::block_on;
use peer::prelude::*;
use tokio::sync::{Semaphore, SemaphorePermit};

pub const LONG: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Runner {
    Libtest,
    Nextest,
}

pub const RUNNERS: [Runner; 2] = [Runner::Libtest, Runner::Nextest];

const TARGETS: [&str; 9] = [
    "functions",
    "functions_main",
    "stops",
    "selected",
    "failures",
    "own_runner",
    "threads",
    "hooks",
    "hooks_main",
];

pub const WORKSPACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// The arguments with which cargo, started in [`WORKSPACE`], reuses the build of this test.
pub fn same_build() -> Vec<&'static str> {
    static BUILD: LazyLock<String> =
        LazyLock::new(|| std::env::var("CONSUMERS_BUILD").unwrap_or("-p styles".into()));
    BUILD.split(' ').collect()
}

/// The executable of each target.
static BUILT: LazyLock<HashMap<&str, PathBuf>> = LazyLock::new(|| {
    peer::cargo_bin("notes").unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .current_dir(WORKSPACE)
        .args(["test", "--no-run"])
        .args(same_build());
    let built = cargo
        .args(TARGETS.map(|it| format!("--test={it}")))
        .output();
    let text = String::from_utf8(built.unwrap().stderr).unwrap();
    let path = |target| {
        Some(
            text.split_once(&format!("Executable tests/{target}.rs ("))?
                .1
                .split_once(")\n")?
                .0,
        )
    };
    let workspace = Path::new(WORKSPACE);
    TARGETS
        .map(|target| (target, workspace.join(path(target).expect(&text))))
        .into()
});

pub fn executable(target: &str) -> &'static Path {
    &BUILT[target]
}

/// A run keeps a processor busy, and its tests have time limits. So only three tests start runs at
/// a time.
fn wait_for_turn() {
    static TURNS: Semaphore = Semaphore::const_new(3);
    thread_local!(static TURN: SemaphorePermit<'static> = block_on(TURNS.acquire()).unwrap());
    TURN.with(|_| ());
}

pub struct Run {
    pub shell: Peer,
    record: PathBuf,
}

pub struct Ran {
    pub has_passed: bool,
    pub text: String,
    pub record: Vec<String>,
}

impl Run {
    /// Starts the tests of `target` that match `filters`, on this many threads.
    pub fn start(runner: Runner, target: &str, filters: &[&str], threads: u32, mode: &str) -> Self {
        let (program, threads) = (executable(target), format!("--test-threads={threads}"));
        let command = match runner {
            Runner::Libtest => vec![program.to_str().unwrap(), &threads],
            Runner::Nextest => {
                let options = [
                    "--no-fail-fast",
                    "--no-output-indent",
                    &threads,
                    "--test",
                    target,
                ];
                [
                    &["env", "-C", WORKSPACE, env!("CARGO"), "nextest", "run"],
                    &same_build()[..],
                    &options,
                ]
                .concat()
            }
        };
        Self::with_server(&command, filters, mode)
    }

    /// Lets cargo or nextest run several targets, on two threads.
    pub fn of_targets(runner: Runner, targets: &[&str], filters: &[&str], mode: &str) -> Self {
        LazyLock::force(&BUILT);
        let mut command = vec!["env", "-C", WORKSPACE, "RUST_TEST_THREADS=2", env!("CARGO")];
        command.extend(match runner {
            Runner::Libtest => &["test", "--no-fail-fast"][..],
            Runner::Nextest => &[
                "nextest",
                "run",
                "--no-fail-fast",
                "--no-output-indent",
                "-j2",
            ],
        });
        command.extend(same_build());
        command.extend(targets.iter().flat_map(|target| ["--test", target]));
        Self::with_server(&command, filters, mode)
    }

    fn with_server(command: &[&str], filters: &[&str], mode: &str) -> Self {
        // A build in each run would count against the time-out attributes of the tests.
        let server = format!(
            "STYLES_SERVER={}",
            peer::cargo_bin("notes").unwrap().display()
        );
        Self::of(&[&["env", &server], command, filters].concat(), mode)
    }

    pub fn of(command: &[&str], mode: &str) -> Self {
        wait_for_turn();
        // The shell ends when no process has the output of the runner open. If the runner itself
        // were the peer, its end would also end the processes that it has left.
        let script =
            r#"{ "$@" 2>&1 & echo $! >"$STYLES_RECORD.pid"; wait $!; echo "status $?"; } | cat"#;
        let options = StartOptions::new()
            .program(("sh", ["-c", script, "sh"]))
            .args(command.to_vec());
        let folder = priv_dir().unwrap().join(peer::random_name(None));
        std::fs::create_dir(&folder).unwrap();
        let record = folder.join("record");
        let options = options
            .env_var("STYLES_RECORD", &record)
            .env_var("STYLES_MODE", mode)
            .env_var("PEER_DUMP_DIR", &folder);
        let removed = ["RUST_BACKTRACE", "PEER_FAIL_ON_SKIP", "GITHUB_STEP_SUMMARY"];
        let options = removed
            .into_iter()
            .fold(options, |options, name| options.env_var(name, None::<&str>));
        peer::allow(peer::Warning::Panic);
        Self {
            shell: block_on(ct_peer!(options.crashes(peer::Crashes::Ignore))).unwrap(),
            record,
        }
    }

    /// The pid of the test executable, or of nextest.
    pub fn pid(&self) -> u32 {
        let read = async || {
            std::fs::read_to_string(self.record.with_extension("pid"))
                .ok()?
                .trim()
                .parse()
                .ok()
        };
        block_on(eventually(LONG, read)).unwrap()
    }

    pub fn record(&self) -> Vec<String> {
        std::fs::read_to_string(&self.record)
            .unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Waits for a recorded line that begins with `word`, and returns its numbers.
    pub fn recorded(&self, word: &str) -> Vec<u32> {
        let line = block_on(eventually(LONG, async || {
            self.record()
                .into_iter()
                .find(|line| line.starts_with(word))
        }));
        line.unwrap()
            .split(' ')
            .filter_map(|number| number.parse().ok())
            .collect()
    }

    pub fn finish(self) -> Ran {
        block_on(eventually(LONG, async || self.shell.exit_status())).unwrap();
        let text: String = self
            .shell
            .output()
            .iter()
            .map(|line| format!("{}\n", line.text()))
            .collect();
        Ran {
            has_passed: text.contains("\nstatus 0\n"),
            text,
            record: self.record(),
        }
    }
}

impl Ran {
    /// What the runner shows about a failed test, or `None` if it shows nothing.
    pub fn section(&self, test: &str) -> Option<&str> {
        let of_nextest = self
            .text
            .split("        FAIL [")
            .skip(1)
            .find(|it| it.lines().next().unwrap().ends_with(&format!(" {test}")));
        let of_libtest = || {
            // A report after the summary has more than the captured output.
            let headings = [
                format!("---- {test} ----\n"),
                format!("---- {test} stdout ----\n"),
            ];
            let section = headings
                .iter()
                .find_map(|heading| self.text.split_once(heading))?
                .1;
            section.split("\n---- ").next()
        };
        of_nextest
            .map(|it| it.split("        PASS [").next().unwrap())
            .or_else(of_libtest)
    }

    /// The first word of each recorded line.
    pub fn steps(&self) -> Vec<&str> {
        self.record
            .iter()
            .map(|line| line.split(' ').next().unwrap())
            .collect()
    }
}

impl Drop for Ran {
    /// Removes the directories that the failed tests have kept.
    fn drop(&mut self) {
        let kept = self
            .text
            .lines()
            .filter_map(|line| Some(line.split_once(" directory: ")?.1));
        kept.for_each(|directory| drop(std::fs::remove_dir_all(directory)));
    }
}

/// The source location of a planted bug, without its column.
pub fn planted(bug: &str) -> String {
    let line = include_str!("../../server/src/main.rs")
        .lines()
        .position(|it| it.ends_with(&format!("// planted: {bug}")));
    format!("server/src/main.rs:{}:", line.unwrap() + 1)
}

pub fn send(signal: &str, pid: u32) {
    assert!(
        Command::new("sh")
            .args(["-c", &format!("kill -{signal} {pid}")])
            .status()
            .unwrap()
            .success()
    );
}
