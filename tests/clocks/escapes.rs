//! A clock that has not reached a process, or that no process has read, is never silent.

use peer::prelude::*;
use support::{driven, run, says};

use crate::subject::{HOUR, answer, ask, compiled, hours_ahead, in_c, start};

#[peer_test(allow = ["fault"])]
async fn a_program_that_a_debugger_starts_fails_each_operation_until_a_restart() -> peer::Result {
    let subject = in_c(&[]).await;
    ask(&subject, "debug").await;
    for result in [subject.clock().advance(HOUR).await, subject.clock().heal().await] {
        says(result.unwrap_err(), &[&subject.node(), "`subject` (pid ", "\"/bin/true\"", "is tracing it already"]);
    }
    subject.restart().await?;
    subject.clock().heal().await?;
    ask(&subject, "debug").await;
    subject.restart().await?;
    assert!(subject.clock().heal().await.is_err(), "a restart must not hide a process that was never reported");
    Ok(())
}

#[peer_test(allow = ["fault"])]
async fn a_32_bit_program_runs_and_is_named() {
    let exit_7 = ".globl _start\n_start: mov $1, %eax\nmov $7, %ebx\nint $0x80\n";
    let program = compiled("legacy.s", exit_7, &["-m32", "-nostdlib", "-static"]);
    let script = format!("'{}'; echo = $?; read _", program.display());
    let shell = start(StartOptions::new().program("sh").args(["-c", &script])).await;
    match (answer(&shell).await[0], shell.clock().heal().await) {
        (7, result) => says(result.unwrap_err(), &["`legacy` (pid ", "32-bit"]),
        // This kernel runs no such program.
        (status, result) => assert!(status == 126 && result.is_ok(), "{status}"),
    }
}

#[peer_test(allow = ["fault"])]
async fn a_process_that_is_not_dumpable_has_its_clock_or_is_named() -> peer::Result {
    let subject = in_c(&[]).await;
    subject.clock().set_back(HOUR).await?;
    ask(&subject, "hide").await;
    match (ask(&subject, "sleep 1000").await[1], subject.clock().heal().await) {
        (..0, result) => says(result.unwrap_err(), &["`subject` (pid ", "cannot access"]),
        // Root can access it.
        (_, result) => result?,
    }
    Ok(())
}

#[peer_test(nodes = 1, clocks)]
#[ignore = "another test runs it"]
async fn passes_with_doubts(nodes: Nodes) -> peer::Result {
    let clock = nodes[0].clock();
    clock.advance(HOUR).await?;
    clock.now();
    clock.heal().await?;
    hours_ahead(&nodes[0]).await;
    clock.strobe(4 * HOUR, HOUR).await?;
    clock.strobe(5 * HOUR, HOUR).await?;
    clock.advance(2 * HOUR).await?;
    hours_ahead(&nodes[0]).await;
    clock.advance(3 * HOUR).await?;

    let script = "trap 'date; exit 0' TERM; echo = 0; while :; do :; done";
    let reads_at_its_stop = start(StartOptions::new().program("sh").args(["-c", script])).await;
    answer(&reads_at_its_stop).await;
    reads_at_its_stop.clock().advance(6 * HOUR).await?;

    let subject = in_c(&[]).await;
    ask(&subject, &format!("posix_timer {}", libc::CLOCK_REALTIME)).await;
    subject.clock().drift(2.0).await?;
    ask(&subject, "time").await;
    ask(&subject, "debug").await;
    Ok(())
}

#[peer_test]
async fn a_passing_test_warns_of_each_doubt() {
    let ran = run(&mut driven!("passes_with_doubts")).passed();
    assert_eq!(ran.text().matches("had no effect").count(), 4, "{}", ran.text());
    let warnings = [
        "advance_clock 1h` had no",
        "advance_clock 3h` had no",
        "`subject` uses `timer_settime`",
        "4h every 1h` had no",
        "did not get",
    ];
    ran.says(&warnings);
    run(driven!("passes_with_doubts").env("PEER_STRICT", "1")).failed().says(&["strict"]);
}

#[peer_test(strict)]
async fn harmless_timers_cause_no_warning() -> peer::Result {
    let without_fault = in_c(&[]).await;
    ask(&without_fault, &format!("posix_timer {}", libc::CLOCK_REALTIME)).await;
    let monotonic = in_c(&[]).await;
    monotonic.clock().advance(HOUR).await?;
    // Otherwise the kernel does not tell the clock of a timer.
    if std::fs::exists("/proc/self/timers")? {
        ask(&monotonic, &format!("posix_timer {}", libc::CLOCK_MONOTONIC)).await;
    }
    ask(&monotonic, "time").await;
    Ok(monotonic.clock().set_back(HOUR).await?)
}
