//! Each version of PostgreSQL, as root and as an ordinary user, in an environment that would
//! mislead its programs.

use std::path::Path;
use std::process::Command;

use peer::prelude::*;
use support::databases::{directory, needs_postgres};
use support::{Folder, Harness, Ran, test_name, without_harness};

use crate::databases::{installed_by_ci, run_to_the_end};

const MISLEADING_VARIABLES: [&str; 9] = [
    "LANG=xx_XX.KOI8-R",
    "LC_ALL=xx_XX",
    "PGSSLMODE=require",
    "PGUSER=stranger",
    "PGDATA=/nonexistent",
    "PGSERVICE=none",
    "PGOPTIONS=--wrong",
    "PGCLIENTENCODING=LATIN1",
    "PEER_POSTGRES_URL=",
];

/// The id of the user and of the group `nobody`.
const NOBODY: u32 = 65534;

/// Runs both subjects. `env` is a command that ends with the program `env`.
fn run_subjects(mut env: Command, executable: &Path) -> Ran {
    let psqlrc = directory(&[("rc", r"\timing on")]).join("rc");
    let filter = test_name(module_path!(), "step_");
    env.env("PSQLRC", psqlrc)
        .args(MISLEADING_VARIABLES)
        .arg(executable)
        .args(["--nocapture", "--test-threads=1", &filter]);

    let ran = run_to_the_end(&mut env).passed();
    ran.says(&["2 passed"]);
    ran
}

fn command_without_limit(program: &str) -> Command {
    let mut command = Command::new(program);
    without_harness(&mut command);
    command
}

fn assert_works_with(version: &str) {
    let bin = installed_by_ci(&format!("peer-postgresql-{version}"));
    let mut env = command_without_limit("env");
    env.env("PEER_POSTGRES_BIN", bin);

    let ran = run_subjects(env, &Harness::Main.executable());
    ran.says(&[&format!("PostgreSQL {version}")]);
}

#[peer_test(timetrap = "off")]
async fn version_12() {
    assert_works_with("12.3");
}

#[peer_test(timetrap = "off")]
async fn version_18() {
    assert_works_with("18");
}

#[peer_test(timetrap = "off")]
async fn the_installed_version_as_an_ordinary_user() -> peer::Result {
    needs_postgres();
    let executable = Harness::Main.executable();
    if !rustix::process::geteuid().is_root() {
        run_subjects(command_without_limit("env"), &executable);
        return Ok(());
    }

    // The other user may be unable to reach the target directory.
    let folder = Folder::new();
    let home = folder.path("");
    let copy = folder.path("tests");
    support::copy_program(&executable, &copy);
    std::os::unix::fs::chown(&home, Some(NOBODY), Some(NOBODY))?;

    let mut env = command_without_limit("setpriv");
    env.arg(format!("--reuid={NOBODY}"))
        .arg(format!("--regid={NOBODY}"))
        .args(["--clear-groups", "env"])
        .current_dir(&home);
    for name in ["HOME", "TMPDIR", "XDG_RUNTIME_DIR"] {
        env.env(name, &home);
    }
    run_subjects(env, &copy);
    Ok(())
}
