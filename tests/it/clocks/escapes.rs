//! A clock that has not reached a process, or that no process has read, is never silent.

use peer::prelude::*;
use support::clocks::HOUR;
use support::clocks::programs::{ask, compile, read_answer, start_probe, start_with_clock};
use support::{run, says, under_main};

#[peer_test(allow = ["fault"])]
async fn a_program_that_a_debugger_starts_fails_each_operation_until_a_restart() -> peer::Result {
    let probe = start_probe(&[]).await;
    ask(&probe, "handle").await;
    ask(&probe, "debug").await;
    for result in [
        probe.clock().advance(HOUR).await,
        probe.clock().heal().await,
    ] {
        says(
            result.unwrap_err(),
            &[
                &probe.node(),
                "`probe` (pid ",
                "\"/bin/true\"",
                "is tracing it already",
            ],
        );
    }
    probe.restart().await?;
    probe.clock().heal().await?;
    ask(&probe, "debug").await;
    probe.restart().await?;
    assert!(
        probe.clock().heal().await.is_err(),
        "a restart must not hide a process that was never reported"
    );
    Ok(())
}

#[peer_test(allow = ["fault"])]
async fn a_32_bit_program_runs_and_is_named() {
    let exit_7 = ".globl _start\n_start: mov $1, %eax\nmov $7, %ebx\nint $0x80\n";
    let program = compile("legacy.s", exit_7, &["-m32", "-nostdlib", "-static"]);
    let script = format!("'{}'; echo = $?; read _", program.display());
    let shell = start_with_clock(StartOptions::new().program("sh").args(["-c", &script])).await;
    match (read_answer(&shell).await[0], shell.clock().heal().await) {
        (7, result) => says(result.unwrap_err(), &["`legacy` (pid ", "32-bit"]),
        // This kernel runs no such program.
        (status, result) => assert!(status == 126 && result.is_ok(), "{status}"),
    }
}

#[peer_test(allow = ["fault"])]
async fn a_process_that_is_not_dumpable_has_its_clock_or_is_named() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().set_back(HOUR).await?;
    ask(&probe, "hide").await;
    match (
        ask(&probe, "sleep 1000").await[1],
        probe.clock().heal().await,
    ) {
        (..0, result) => says(
            result.unwrap_err(),
            &["`probe` (pid ", "cannot access", "SYS_PTRACE"],
        ),
        // Root can access it.
        (_, result) => result?,
    }
    Ok(())
}

#[peer_test]
async fn a_passing_test_warns_of_each_doubt() {
    let ran = run(&mut under_main!("passes_with_doubts")).passed();
    assert_eq!(
        ran.text().matches("had no effect").count(),
        4,
        "{}",
        ran.text()
    );
    let warnings = [
        "advance_clock 1h` had no",
        "advance_clock 3h` had no",
        "`probe` uses `timer_settime`",
        "4h every 1h` had no",
        "did not get",
    ];
    ran.says(&warnings);
    run(under_main!("passes_with_doubts").env("PEER_STRICT", "1"))
        .failed()
        .says(&["strict"]);
}

#[peer_test(strict)]
async fn harmless_timers_cause_no_warning() -> peer::Result {
    let without_fault = start_probe(&[]).await;
    ask(
        &without_fault,
        &format!("posix_timer {}", libc::CLOCK_REALTIME),
    )
    .await;
    ask(&without_fault, "debug").await;
    let monotonic = start_probe(&[]).await;
    ask(&monotonic, "io_uring").await;
    ask(&monotonic, "alarm 600").await;
    let stopped_alarm = start_probe(&[]).await;
    ask(&stopped_alarm, "alarm 600").await;
    ask(&stopped_alarm, "alarm 0").await;
    stopped_alarm.clock().skip(HOUR).await?;
    ask(&stopped_alarm, "time").await;
    monotonic.clock().advance(HOUR).await?;
    // Otherwise the kernel does not tell the clock of a timer.
    if std::fs::exists("/proc/self/timers")? {
        ask(
            &monotonic,
            &format!("posix_timer {}", libc::CLOCK_MONOTONIC),
        )
        .await;
    }
    ask(&monotonic, "time").await;
    Ok(monotonic.clock().set_back(HOUR).await?)
}

#[peer_test]
async fn what_does_not_follow_a_skip_has_its_own_warning_and_is_a_fact_of_a_failure() {
    let ran = |case| run(under_main!("skips_what_cannot_follow").env("CASE", case));
    let escapes = [
        "`io_uring`",
        "turn it off",
        "a POSIX timer",
        "`SO_RCVTIMEO`",
    ];
    for (case, expected) in [("warns", [3, 1]), ("clock", [0, 1]), ("fault", [0, 0])] {
        let text = ran(case).passed().text();
        assert_eq!(
            ["warning (clock)", "warning (fault)"].map(|kind| text.matches(kind).count()),
            expected,
            "{text}"
        );
    }
    let report = ran("fails").failed().text();
    let (_, after_failure) = report.split_once("  no alarm rang").unwrap();
    let (facts, rest) = after_failure.split_once("\n\n").unwrap();
    says(facts, &[&escapes[..], &["file times stay real"]].concat());
    assert_eq!(rest.matches(": skip_clock 1h\n").count(), 1, "{report}");
}
