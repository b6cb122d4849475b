//! Without a fault, a program with a clock behaves as it does without one.

use peer::prelude::*;
use support::clocks::programs::{
    ask, compile, read_answer, start_probe, start_shell, write_source,
};
use support::installed::skip_unavailable;
use support::{command, run};

use crate::clocks::languages::python_program;
use crate::clocks::machine::{has_library, is_traced, start_busy_loops};

/// Runs a shell command many times on a busy machine, and asserts that it always succeeds.
async fn never_fails(shell_command: &str) -> peer::Result {
    let starts: i64 = std::env::var("CLOCK_STARTS").map_or(Ok(50), |starts| starts.parse())?;
    let _load = start_busy_loops().await;

    // The empty lines show progress, so that the wait for the answer does not time out.
    let script = format!(
        "n=0; while [ $n -lt {starts} ] && {shell_command}; do n=$((n + 1)); echo; done; \
         echo = $n; read _"
    );
    let shell = start_shell(&script).await;
    assert_eq!(read_answer(&shell).await, [starts]);
    Ok(())
}

#[peer_test(strict, weight = 4, timetrap = "10m")]
async fn many_starts_of_shells_and_subshells_with_jobs() -> peer::Result {
    never_fails("env sh -c ': & : & : & exec true' && (: & : & : & exec true)").await
}

#[peer_test(strict, weight = 4, timetrap = "10m")]
async fn many_starts_of_a_launcher_with_a_signal_handler() -> peer::Result {
    let text = "import os, signal
signal.signal(signal.SIGCHLD, lambda *_: None)
os.fork() or os._exit(0)
os.execvp('true', ['true'])";
    let launcher = write_source("launcher.py", text);

    // The command `python3` may be a slow script of a version manager.
    let print_executable = python_program("import sys; print(sys.executable, end='')");
    let python = peer::run(print_executable).await?;
    never_fails(&format!("{python:?} -S {launcher:?}")).await
}

#[peer_test(strict, timetrap = "3m")]
async fn a_storm_of_signals_fails_no_call_of_a_fork() -> peer::Result {
    let text = r#"
        #include <errno.h>
        #include <signal.h>
        #include <stdio.h>
        #include <sys/syscall.h>
        #include <sys/time.h>
        #include <sys/timerfd.h>
        #include <sys/wait.h>
        #include <unistd.h>
        static volatile int signals;
        static void count(int number) { signals += number > 0; }
        int main(void) {
            struct sigaction action = {.sa_handler = count};
            struct itimerspec time = {0};
            sigaction(SIGALRM, &action, NULL);
            if (fork()) return wait(NULL) < 0;
            int failures = 0, timer = timerfd_create(CLOCK_MONOTONIC, 0);
            setitimer(ITIMER_REAL, &(struct itimerval){{0, 1000}, {0, 1000}}, NULL);
            while (signals < 1000) {
                failures += execl("/nonexistent", "", NULL) && errno != ENOENT;
                failures += sigaction(SIGALRM, &action, NULL) || syscall(SYS_time, NULL) < 0;
                failures += syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &time.it_value) != 0;
                failures += timerfd_settime(timer, TFD_TIMER_ABSTIME, &time, NULL) != 0;
            }
            printf("%d\n", failures);
        }"#;
    let storm = StartOptions::new().program(compile("storm.c", text, &[]));

    let failed_calls = peer::run(storm.clock(true)).await?;
    assert_eq!(failed_calls, "0\n");
    Ok(())
}

/// LeakSanitizer traces its own process at the exit.
#[peer_test(strict)]
async fn a_sanitizer_can_trace_a_process_with_a_signal_handler() -> peer::Result {
    if !has_library("liblsan.so") {
        skip_unavailable("LeakSanitizer is not installed; apt-get install gcc");
    }
    let text = "
        #include <signal.h>
        #include <stdlib.h>
        int main(void) {
            return sigaction(SIGTERM, &(struct sigaction){.sa_handler = exit}, NULL);
        }";
    let program = compile("checked.c", text, &["-fsanitize=leak"]);
    let plain = StartOptions::new().program(&program);
    assert_eq!(peer::run(plain.clock(true)).await?, "");

    // A pid namespace has other numbers for the threads.
    let unshared = run(command("unshare").args(["-rpf", "--mount-proc", "true"]));
    if unshared.code != Some(0) {
        skip_unavailable("this machine forbids pid namespaces; the check without one has passed");
    }
    let confined = StartOptions::new()
        .program(("unshare", ["-rpf", "--mount-proc"]))
        .arg(program);
    assert_eq!(peer::run(confined.clock(true)).await?, "");
    Ok(())
}

#[peer_test(strict)]
async fn only_a_process_with_an_interrupting_handler_stays_traced() {
    let probe = start_probe(&[]).await;
    ask(&probe, "posts 10").await;
    assert!(!is_traced(&probe), "it has no signal handler yet");

    ask(&probe, "handle").await;
    assert!(is_traced(&probe));

    ask(&probe, "exec").await;
    assert!(!is_traced(&probe), "an exec removes the signal handler");
}
