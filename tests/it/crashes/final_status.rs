//! What the exit status of a program means in the stop at the end of its test.

use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::{Folder, run, under_libtest};

use super::incident_table::{Mode, Verdict, find_mistake};
use super::servers;

/// A script that answers SIGTERM with the command `at_stop`.
fn shell(at_stop: &str) -> String {
    format!("ulimit -c 0; trap '{at_stop}' TERM; echo up; while :; do read -r _; done")
}

/// A script that answers SIGTERM with the Python statement `at_stop`.
fn python(at_stop: &str) -> String {
    let python = installed("python3", "python3");
    let script = format!(
        "import logging, signal, sys
def close():
    try:
        {{}}[7]
    except KeyError:
        logging.exception(7)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
print(\"up\", flush=True)
signal.sigwait([signal.SIGTERM])
{at_stop}"
    );
    format!("exec {} -c '{script}'", python.display())
}

/// Asserts the verdict on a strict test that leaves `script` to its final stop.
#[track_caller]
fn check(script: &str, expected: &Verdict, evidence: &str) {
    let ran = run(under_libtest!("stopping").env("SCRIPT", script));
    if let Some(mistake) = find_mistake(&ran, expected, Mode::Strict, evidence) {
        panic!("{script}\n{mistake}");
    }
}

#[peer_test]
fn an_ordinary_status_is_silent_unless_the_test_chose_a_shutdown() {
    for at_stop in ["exit 1", "echo Error: cancelled; exit 1", "exit 255"] {
        check(&shell(at_stop), &Verdict::Passes, "");
    }

    let ran = run(under_libtest!("stopping")
        .env("SCRIPT", shell("exit 1"))
        .env("HAS_SHUTDOWN", "1"));
    ran.failed().says(&[&Reason::Exited(1).to_string()]);
}

#[peer_test]
fn the_status_of_a_signal_or_a_panic_counts() {
    check(&shell("kill -SEGV $$"), &Verdict::Fails, "SIGSEGV");
    check(&shell("exit 139"), &Verdict::Fails, "139");

    let warns = Verdict::warns("stop");
    check(&shell("kill -ABRT $$"), &warns, "SIGABRT");
    for status in [101, 134, 137] {
        let evidence = Reason::Exited(status).to_string();
        check(&shell(&format!("exit {status}")), &warns, &evidence);
    }
}

#[peer_test]
fn an_exception_counts_only_if_it_is_uncaught() {
    check(&python("{}[8]"), &Verdict::warns("stop"), "KeyError: 8");
    check(&python("close(); sys.exit(1)"), &Verdict::Passes, "");
}

#[peer_test]
fn the_report_of_a_sanitizer_counts() {
    servers::needs_sanitizer("address");
    let folder = Folder::new();
    let heap = folder.path("heap");
    let mut cc = Command::new("cc");
    cc.args(["-w", "-fsanitize=address", "-o"])
        .args([&heap, &servers::source("heap.c")]);
    run(&mut cc).passed();

    let script = shell(&format!("exec {}", heap.display()));
    check(&script, &Verdict::warns("stop"), "use-after-free");
}
