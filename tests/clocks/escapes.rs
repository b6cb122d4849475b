//! A clock that has not reached a process, or that no process has read, is never silent.

use peer::prelude::*;
use support::{driven, run, says};

use crate::subject::{HOUR, answer, ask, compiled, hours_ahead, in_c, start};

#[peer_test(allow = ["fault"])]
async fn a_program_that_a_debugger_starts_fails_each_operation_until_a_restart() -> peer::Result {
    let subject = in_c(&[]).await;
    ask(&subject, "handle").await;
    ask(&subject, "debug").await;
    for result in [
        subject.clock().advance(HOUR).await,
        subject.clock().heal().await,
    ] {
        says(
            result.unwrap_err(),
            &[
                &subject.node(),
                "`subject` (pid ",
                "\"/bin/true\"",
                "is tracing it already",
            ],
        );
    }
    subject.restart().await?;
    subject.clock().heal().await?;
    ask(&subject, "debug").await;
    subject.restart().await?;
    assert!(
        subject.clock().heal().await.is_err(),
        "a restart must not hide a process that was never reported"
    );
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
    match (
        ask(&subject, "sleep 1000").await[1],
        subject.clock().heal().await,
    ) {
        (..0, result) => says(
            result.unwrap_err(),
            &["`subject` (pid ", "cannot access", "SYS_PTRACE"],
        ),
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
    assert_eq!(
        ran.text().matches("had no effect").count(),
        4,
        "{}",
        ran.text()
    );
    let warnings = [
        "advance_clock 1h` had no",
        "advance_clock 3h` had no",
        "`subject` uses `timer_settime`",
        "4h every 1h` had no",
        "did not get",
    ];
    ran.says(&warnings);
    run(driven!("passes_with_doubts").env("PEER_STRICT", "1"))
        .failed()
        .says(&["strict"]);
}

#[peer_test(strict)]
async fn harmless_timers_cause_no_warning() -> peer::Result {
    let without_fault = in_c(&[]).await;
    ask(
        &without_fault,
        &format!("posix_timer {}", libc::CLOCK_REALTIME),
    )
    .await;
    ask(&without_fault, "debug").await;
    let monotonic = in_c(&[]).await;
    ask(&monotonic, "io_uring").await;
    ask(&monotonic, "alarm 600").await;
    let stopped_alarm = in_c(&[]).await;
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

#[remote]
fn receive_in_vain() {
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(HOUR)).unwrap();
    std::thread::spawn(move || socket.recv(&mut [0]));
}

#[peer_test(nodes = 1, clocks)]
#[ignore = "another test runs it"]
async fn skips_what_cannot_follow(nodes: Nodes) -> peer::Result {
    let (subject, case) = (in_c(&[]).await, std::env::var("CASE")?);
    ask(&subject, "io_uring").await;
    ask(&subject, "relative_posix_timer 600000").await;
    nodes[0].call(receive_in_vain, ()).await?;
    peer::Clocks::of([&subject, &nodes[0]]).skip(HOUR).await?;
    ask(&subject, "time").await;
    match &*case {
        "fails" => return Err("no alarm rang".into()),
        "fault" => peer::allow(peer::Warning::Fault),
        "clock" => peer::allow(peer::Warning::Clock),
        _ => {}
    }
    Ok(subject.clock().skip(2 * HOUR).await?)
}

#[peer_test]
async fn what_does_not_follow_a_skip_has_its_own_warning_and_is_a_fact_of_a_failure() {
    let ran = |case| run(driven!("skips_what_cannot_follow").env("CASE", case));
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
