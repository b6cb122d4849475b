//! Each test of a faulty server passes if `peer` finds the bug, and each control passes if `peer`
//! raises no alarm. `--nocapture` shows the findings. `.ci/run bugs` installs the servers.

mod etcd;
mod mariadb;
mod nats;
mod postgres;

use std::env;
use std::path::{Path, PathBuf};

use peer::history::{Checker, History, Verdict};
use peer::prelude::*;

const SECOND: Duration = Duration::from_secs(1);
/// How long a server may take to start or to recover, on a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// Returns the path of a program. If it is missing, the test is ignored.
fn installed(program: impl Into<PathBuf>) -> PathBuf {
    let program = program.into();
    if !program.is_file() {
        let why = format!("{} is not installed; .ci/run bugs", program.display());
        skip(why)
    }
    program
}

/// Returns a path in the folder where `.ci/run` installs the versions that Debian's own release
/// lacks.
fn cached(path: &str) -> PathBuf {
    let home = env::var_os("HOME").unwrap_or("/tmp".into());
    env::var_os("XDG_CACHE_HOME")
        .map_or(Path::new(&home).join(".cache"), PathBuf::from)
        .join(path)
}

/// Repeats `run` until the check reports the anomaly. The time limit of the test bounds the search.
async fn find<C: Checker>(
    anomaly: &str,
    history: &History<C>,
    run: impl AsyncFn() -> peer::Result,
) -> peer::Result {
    while !matches!(history.verdict(), Verdict::Invalid(report) if report.contains(anomaly)) {
        run().await?;
    }
    assert_reports(history, anomaly);
    Ok(())
}

#[track_caller]
fn assert_reports<C: Checker>(history: &History<C>, anomaly: &str) {
    let verdict = history.verdict();
    let Verdict::Invalid(report) = verdict else {
        panic!("the history is not invalid: {verdict:?}")
    };
    println!("{report}");
    assert!(report.contains(anomaly), "no `{anomaly}` in the report");
}
