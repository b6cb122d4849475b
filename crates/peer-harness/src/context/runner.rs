//! What a test process knows about its runner.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::diag::libraries::libtest;
use peer_base::util::setting;
use peer_runtime::facade::os::functions::has_constant;
use peer_runtime::facade::os::processes;
use peer_runtime::facade::test_run::RunIdentity;

static IS_FIXTURE_PROCESS: AtomicBool = AtomicBool::new(false);

/// Records that this process runs a shared function or shared hooks, and no test.
pub(crate) fn become_fixture_process() {
    IS_FIXTURE_PROCESS.store(true, Ordering::Relaxed);
}

pub(crate) fn is_fixture_process() -> bool {
    IS_FIXTURE_PROCESS.load(Ordering::Relaxed)
}

/// Whether this executable contains libtest. It looks for the names of environment variables that
/// only libtest reads. Unlike symbols, those strings are present in every profile.
pub(crate) fn has_libtest() -> bool {
    static FOUND: LazyLock<bool> = LazyLock::new(|| {
        libtest::marker_variables()
            .iter()
            .any(|name| has_constant(name))
    });
    *FOUND
}

/// Whether nextest runs this process.
pub(crate) fn is_nextest() -> bool {
    std::env::var_os("NEXTEST").is_some()
}

/// Whether nextest captures the output of this process. It passes `--nocapture` to every test, so
/// only its own arguments show whether the user has asked for live output.
pub(crate) fn is_captured_by_nextest() -> bool {
    if !is_nextest() {
        return false;
    }

    let arguments = processes::arguments(RunIdentity::current().leader_pid);
    !arguments
        .iter()
        .any(|argument| argument == b"--no-capture" || argument == b"--nocapture")
}

/// Whether each test runs in its own process. Older versions of nextest do not set
/// `NEXTEST_EXECUTION_MODE`.
pub(crate) fn is_process_per_test() -> bool {
    match std::env::var_os("NEXTEST_EXECUTION_MODE") {
        Some(mode) => mode == "process-per-test",
        None => is_nextest(),
    }
}

/// Whether nextest may run the test of this process again if it fails. Older versions do not count
/// the attempts.
pub(crate) fn may_retry() -> bool {
    if !is_nextest() {
        return false;
    }
    let Some(attempt) = setting::read_text("NEXTEST_ATTEMPT") else {
        return true;
    };

    let is_last_attempt = setting::read_text("NEXTEST_TOTAL_ATTEMPTS") == Some(attempt);
    !is_last_attempt
}

/// The iteration of nextest's stress test.
pub(crate) fn stress_iteration() -> Option<String> {
    setting::read_text("NEXTEST_STRESS_CURRENT")
}
