//! Without a fault, a program with a clock behaves as it does without one.

use peer::prelude::*;
use support::clocks::programs::{
    ask, compile, read_answer, start_probe, start_with_clock, write_source,
};
use support::installed::{installed, skip_unavailable};
use support::{command, run};

/// Runs a command many times beside two busy loops.
async fn never_fails(command: &str) -> peer::Result {
    let starts: i64 = std::env::var("CLOCK_STARTS").map_or(Ok(50), |starts| starts.parse())?;
    let shell =
        |script: &str| start_with_clock(StartOptions::new().program("sh").args(["-c", script]));
    let _load = [
        shell("while :; do :; done").await,
        shell("while :; do :; done").await,
    ];
    let script = format!(
        "n=0; while [ $n -lt {starts} ] && {command}; do n=$((n + 1)); echo; done; echo = $n; read \
         _"
    );
    assert_eq!(read_answer(&shell(&script).await).await, [starts]);
    Ok(())
}

#[peer_test(strict, weight = 4, timetrap = "10m")]
async fn many_starts_of_shells_and_subshells_with_jobs() -> peer::Result {
    never_fails("env sh -c ': & : & : & exec true' && (: & : & : & exec true)").await
}

#[peer_test(strict, weight = 4, timetrap = "10m")]
async fn many_starts_of_a_launcher_with_a_signal_handler() -> peer::Result {
    let text = "import os, signal\nsignal.signal(signal.SIGCHLD, lambda *_: None)\n\
                os.fork() or os._exit(0)\nos.execvp('true', ['true'])";
    // The command may be a slow script of a version manager.
    let python = StartOptions::new().program(installed("python3", "python3"));
    let python =
        peer::run(python.args(["-c", "import sys; print(sys.executable, end='')"])).await?;
    never_fails(&format!(
        "{python:?} -S {:?}",
        write_source("launcher.py", text)
    ))
    .await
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
    assert_eq!(
        peer::run(
            StartOptions::new()
                .program(compile("storm.c", text, &[]))
                .clock(true)
        )
        .await?,
        "0\n"
    );
    Ok(())
}

/// LeakSanitizer traces its own process at the exit.
#[peer_test(strict)]
async fn a_sanitizer_can_trace_a_process_with_a_signal_handler() -> peer::Result {
    if !run(command("cc").arg("-print-file-name=liblsan.so"))
        .stdout
        .starts_with('/')
    {
        skip_unavailable("LeakSanitizer is not installed; apt-get install gcc");
    }
    let text = "#include <signal.h>\n#include <stdlib.h>\n\
                int main(void) { return sigaction(SIGTERM, &(struct sigaction){.sa_handler = \
                exit}, NULL); }";
    let program = compile("checked.c", text, &["-fsanitize=leak"]);
    assert_eq!(
        peer::run(StartOptions::new().program(&program).clock(true)).await?,
        ""
    );
    // A pid namespace has other numbers for the threads.
    if run(command("unshare").args(["-rpf", "--mount-proc", "true"])).code != Some(0) {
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
    for (question, is_traced) in [("posts 10", false), ("handle", true), ("exec", false)] {
        ask(&probe, question).await;
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", probe.os_pid().unwrap())).unwrap();
        assert_ne!(status.contains("TracerPid:\t0"), is_traced, "{question}");
    }
}
