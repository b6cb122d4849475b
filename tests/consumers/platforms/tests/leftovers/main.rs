//! Lets cargo run the tests of the target `servers`, and counts the processes, segments and
//! semaphores afterwards. Nothing else on the machine may start a database meanwhile.
//!
//! `RUNS`, `INTERRUPTS` and `RESTARTS` set the numbers of rounds.
#![cfg(unix)]

mod census;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Mutex, MutexGuard, PoisonError};

use peer::block_on;
use peer::prelude::*;

use census::Entry;

const PATIENCE: Duration = Duration::from_secs(300);

fn rounds(variable: &str) -> usize {
    std::env::var(variable).map_or(4, |text| text.parse().unwrap())
}

/// Cargo is no peer, because a keeper above it would remove what the run leaves.
fn cargo(test: &str) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args([
            "test",
            "--locked",
            "--features=servers",
            "--test=servers",
            "--",
            "--exact",
            test,
        ])
        .env_remove("GITHUB_ACTIONS")
        .env_remove("GITHUB_STEP_SUMMARY")
        .env_remove("PEER_POSTGRES_URL")
        .env_remove("PEER_REDIS_URL")
        .process_group(0);
    cargo
}

struct Run {
    cargo: Child,
    log: PathBuf,
    before: BTreeSet<Entry>,
    _turn: MutexGuard<'static, ()>,
}

impl Run {
    fn start(command: &mut Command) -> Self {
        static TURN: Mutex<()> = Mutex::new(());
        let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let before = census::take();

        let log = priv_dir().unwrap().join("log");
        let file = File::create(&log).unwrap();
        command.stdout(file.try_clone().unwrap()).stderr(file);
        Self {
            cargo: command.spawn().unwrap(),
            log,
            before,
            _turn: turn,
        }
    }

    fn output(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    fn new_entries(&self) -> Vec<Entry> {
        let all = census::take().into_iter();
        all.filter(|entry| !self.before.contains(entry)).collect()
    }

    fn wait(&mut self) -> ExitStatus {
        let exit = || std::future::ready(self.cargo.try_wait().unwrap());
        let status = block_on(eventually(PATIENCE, exit));
        status.unwrap_or_else(|_| panic!("the run hangs:\n{}", self.output()))
    }

    fn leaves_nothing(self) {
        let is_process = |entry: &Entry| matches!(entry, Entry::Process { .. });
        let is_over = async || !self.new_entries().iter().any(is_process);
        // After a time-out, the assertion names the processes.
        let _ = block_on(eventually(PATIENCE, is_over));
        assert_eq!(self.new_entries(), [], "{}", self.output());
    }

    fn passes_and_leaves_nothing(mut self) {
        let status = self.wait();
        let output = self.output();
        assert!(status.success(), "{output}");
        assert!(output.contains(" 1 passed"), "{output}");
        self.leaves_nothing();
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // Cargo has ended, unless the test is failing.
        let _ = self.cargo.kill();
        let _ = self.cargo.wait();
    }
}

#[test]
fn passing_runs() {
    for _ in 0..rounds("RUNS") {
        Run::start(&mut cargo("readme::the_shop_stores_an_order")).passes_and_leaves_nothing();
    }
}

#[test]
fn interrupted_runs() {
    // Each signal, and whether it reaches cargo's process group, as Ctrl-C does.
    let interrupts = [
        (libc::SIGINT, true),
        (libc::SIGTERM, true),
        (libc::SIGKILL, true),
        (libc::SIGKILL, false),
    ];
    let waiting = priv_dir().unwrap().join("waiting");
    for (signal, is_for_group) in interrupts.into_iter().cycle().take(rounds("INTERRUPTS")) {
        let mut run = Run::start(cargo("waits_for_an_interrupt").env("WAITING", &waiting));
        let is_due = || {
            let has_exited = run.cargo.try_wait().unwrap().is_some();
            std::future::ready(has_exited || waiting.exists())
        };
        block_on(eventually(PATIENCE, is_due)).unwrap();
        assert!(fs::remove_file(&waiting).is_ok(), "{}", run.output());

        // The census must be able to see what could be left.
        let running = run.new_entries();
        assert!(running.iter().any(|it| matches!(it, Entry::Segment { .. })));
        assert!(running.iter().any(|it| matches!(it, Entry::Process { .. })));

        let pid = run.cargo.id().cast_signed();
        let target = if is_for_group { -pid } else { pid };
        // SAFETY: the call takes numbers. Cargo has not been reaped, so the id is still its own.
        assert_eq!(unsafe { libc::kill(target, signal) }, 0);
        assert!(!run.wait().success());
        run.leaves_nothing();
    }
}

#[test]
fn kills_with_a_restart() {
    let restarts = rounds("RESTARTS").to_string();
    Run::start(cargo("kills_and_restarts").env("RESTARTS", restarts)).passes_and_leaves_nothing();
}

#[test]
fn kills_without_a_restart() {
    Run::start(&mut cargo("kills_for_good")).passes_and_leaves_nothing();
}

#[test]
fn a_crash_with_a_restart() {
    Run::start(&mut cargo("crashes_and_restarts")).passes_and_leaves_nothing();
}

#[test]
fn cargo_bin_makes_no_hard_link() {
    Run::start(&mut cargo("gets_a_copy_of_its_server")).passes_and_leaves_nothing();
}

/// Builds the library that makes Linux imitate another system.
#[cfg(target_os = "linux")]
fn library(source: &str) -> PathBuf {
    let library = priv_dir().unwrap().join("preloaded.so");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-o"]).arg(&library);
    cc.arg(format!("tests/leftovers/{source}"));
    assert!(cc.status().unwrap().success());
    library
}

#[test]
fn descriptors_that_are_inheritable_for_a_moment() {
    let mut cargo = cargo("uses_many_databases_at_once");
    #[cfg(target_os = "linux")]
    cargo.env("LD_PRELOAD", library("late_flags.c"));
    Run::start(&mut cargo).passes_and_leaves_nothing();
}

#[test]
#[cfg(target_os = "linux")]
fn a_target_directory_that_ignores_modes() {
    let mut cargo = cargo("has_a_private_directory");
    cargo
        .env("LD_PRELOAD", library("no_modes.c"))
        .env("NO_MODES", env!("CARGO_TARGET_TMPDIR"))
        .env("TMPDIR", env!("CARGO_TARGET_TMPDIR"));
    Run::start(&mut cargo).passes_and_leaves_nothing();
}
