//! `peer::servers`: PostgreSQL, Redis and migrations, with the real programs.

mod containers;
mod faults;
mod kills;
mod postgres;
mod redis;
mod shims;

use std::path::PathBuf;
use std::process::Command;

use support::databases::directory;
use support::installed::skip_unavailable;
use support::runs::wait_until_nothing_is_left;
use support::{Ran, run, within, without_harness};

/// Like `support::under_main!`, for a subject that may take minutes on a busy machine, or that must
/// be the child process itself.
macro_rules! subject_without_limit {
    ($subject:expr) => {
        support::Harness::Main.subject_without_limit(&support::test_name(module_path!(), $subject))
    };
}
pub(crate) use subject_without_limit;

/// Runs tests, and waits until the hosts of their shared functions have ended, too.
fn run_to_the_end(command: &mut Command) -> Ran {
    let mark = peer::random_name("servers");
    let ran = run(command.env("MARK", &mark));
    within("the end of the run", move || {
        wait_until_nothing_is_left(&mark)
    });
    ran
}

/// Returns a shell that runs `script` with `test` as its arguments. It counts as nextest, because
/// that is its first argument.
pub(crate) fn under_fake_nextest(test: &Command, script: &str) -> Command {
    let mut runner = Command::new("sh");
    without_harness(&mut runner)
        .arg("nextest")
        .arg(test.get_program())
        .args(test.get_args())
        .current_dir(directory(&[("nextest", script)]))
        .env("NEXTEST_RUN_ID", peer::random_name("run"));
    runner
}

/// Returns the folder with the programs of a release that `.ci/install.sh` installs. If it is
/// missing, the test is ignored.
fn installed_by_ci(release: &str) -> PathBuf {
    let caches = match std::env::var_os("XDG_CACHE_HOME") {
        Some(caches) => PathBuf::from(caches),
        None => std::env::home_dir().unwrap().join(".cache"),
    };
    let bin = caches.join(release).join("bin");
    if !bin.exists() {
        skip_unavailable(format!("{} is missing; see .ci/install.sh", bin.display()));
    }
    bin
}
