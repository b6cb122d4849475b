//! The test is told if its clock has not reached a process, or if no process has read it.

use peer::prelude::*;
use support::clocks::HOUR;
use support::clocks::programs::{ask, compile, read_answer, start_probe, start_shell};
use support::{run, says, under_main};

#[peer_test(allow = ["fault"])]
async fn a_program_that_a_debugger_starts_fails_each_operation_until_a_restart() -> peer::Result {
    let probe = start_probe(&[]).await;
    ask(&probe, "handle").await;
    ask(&probe, "debug").await;

    let explanation = [
        &probe.node(),
        "`probe` (pid ",
        "\"/bin/true\"",
        "is tracing it already",
    ];
    says(probe.clock().advance(HOUR).await.unwrap_err(), &explanation);
    says(probe.clock().heal().await.unwrap_err(), &explanation);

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
    let shell = start_shell(&format!("'{}'; echo = $?; read _", program.display())).await;

    let status = read_answer(&shell).await[0];
    let healed = shell.clock().heal().await;
    if status == 7 {
        says(healed.unwrap_err(), &["`legacy` (pid ", "32-bit"]);
    } else {
        assert_eq!(
            status, 126,
            "the status if the kernel runs no 32-bit program"
        );
        healed.unwrap();
    }
}

#[peer_test(allow = ["fault"])]
async fn a_process_that_is_not_dumpable_has_its_clock_or_is_named() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().set_back(HOUR).await?;
    ask(&probe, "hide").await;

    let millis_after_deadline = ask(&probe, "sleep 1000").await[1];
    let healed = probe.clock().heal().await;
    if millis_after_deadline < 0 {
        says(
            healed.unwrap_err(),
            &["`probe` (pid ", "cannot access", "SYS_PTRACE"],
        );
    } else {
        // Root can access the process.
        healed?;
    }
    Ok(())
}

#[peer_test]
async fn a_passing_test_warns_of_each_ineffective_fault() {
    let text = run(&mut under_main!("passes_with_ineffective_faults"))
        .passed()
        .text();
    assert_eq!(text.matches("had no effect").count(), 4, "{text}");
    let warnings = [
        "advance_clock 1h` had no",
        "advance_clock 3h` had no",
        "`probe` uses `timer_settime`",
        "4h every 1h` had no",
        "did not get",
    ];
    says(text, &warnings);

    run(under_main!("passes_with_ineffective_faults").env("PEER_STRICT", "1"))
        .failed()
        .says(&["strict"]);
}

#[peer_test(strict)]
async fn harmless_timers_cause_no_warning() -> peer::Result {
    let without_fault = start_probe(&[]).await;
    let wall_clock_timer = format!("posix_timer {}", libc::CLOCK_REALTIME);
    ask(&without_fault, &wall_clock_timer).await;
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
    // Without this file, the kernel does not tell which clock a timer uses.
    if std::fs::exists("/proc/self/timers")? {
        let monotonic_timer = format!("posix_timer {}", libc::CLOCK_MONOTONIC);
        ask(&monotonic, &monotonic_timer).await;
    }
    ask(&monotonic, "time").await;
    Ok(monotonic.clock().set_back(HOUR).await?)
}

#[peer_test]
async fn what_does_not_follow_a_skip_has_its_own_warning_and_is_a_fact_of_a_failure() {
    let run_case = |case| run(under_main!("skips_what_cannot_follow").env("CASE", case));
    let clock_warnings = |text: &str| text.matches("warning (clock)").count();
    let fault_warnings = |text: &str| text.matches("warning (fault)").count();

    let text = run_case("warns").passed().text();
    assert_eq!(clock_warnings(&text), 3, "{text}");
    assert_eq!(fault_warnings(&text), 1, "{text}");

    let text = run_case("allows clock").passed().text();
    assert_eq!(clock_warnings(&text), 0, "{text}");
    assert_eq!(fault_warnings(&text), 1, "{text}");

    let text = run_case("allows fault").passed().text();
    assert_eq!(clock_warnings(&text), 0, "{text}");
    assert_eq!(fault_warnings(&text), 0, "{text}");

    let report = run_case("fails").failed().text();
    let (_, after_failure) = report.split_once("  no alarm rang").unwrap();
    let (facts, rest) = after_failure.split_once("\n\n").unwrap();
    says(
        facts,
        &[
            "`io_uring`",
            "turn it off",
            "a POSIX timer",
            "`SO_RCVTIMEO`",
            "file times stay real",
        ],
    );
    assert_eq!(rest.matches(": skip_clock 1h\n").count(), 1, "{report}");
}
