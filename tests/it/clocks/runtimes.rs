//! Jumps reach the programs of each language. For each line of input, such a program sleeps for
//! 20 ms, and then prints its wall clock and the length of that sleep.

use std::sync::mpsc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use peer::prelude::*;
use serde::{Deserialize, Serialize};
use support::clocks::programs::{ask, start_probe, start_with_clock};
use support::clocks::{HOUR, unix_millis};
use support::installed::skip_unavailable;

use crate::clocks::languages::{
    erlang_program, go_program, java_program, node_js_program, python_program,
};
use crate::clocks::machine::has_library;

/// The questions for `probe.c`. All but the first and the last start another process or program.
const PROBE_QUESTIONS: [&str; 5] = ["time", "fork", "exec", "exec_in_thread", "time"];

/// Asserts that the wall clock in each answer is `hours` ahead, and that the length of its sleep is
/// the true one.
async fn assert_ahead_by(hours: i64, program: &Peer, questions: &[&str]) {
    let expected_time = || unix_millis(SystemTime::now()) + hours * HOUR.as_millis() as i64;
    for question in questions {
        let before = expected_time();
        let answer = ask(program, question).await;
        let after = expected_time();

        let wall_millis = answer[0];
        assert!(
            (before..=after).contains(&wall_millis),
            "{question}: {wall_millis} is not in {before}..={after}"
        );

        // Each bound allows a millisecond for rounding.
        let slept_millis = answer[1];
        assert!(
            (19..=after - before + 1).contains(&slept_millis),
            "{question}: it slept for {slept_millis} ms"
        );
    }
}

/// Checks the answers to `questions` with a true clock, after each of two jumps, after a restart,
/// and after healing.
async fn follows_jumps(program: Peer, questions: &[&str]) -> peer::Result {
    assert_ahead_by(0, &program, questions).await;

    program.clock().advance(HOUR).await?;
    assert_ahead_by(1, &program, questions).await;

    program.clock().set_back(3 * HOUR).await?;
    assert_ahead_by(-2, &program, questions).await;

    program.kill().await?;
    program.restart().await?;
    assert_ahead_by(-2, &program, questions).await;

    program.clock().heal().await?;
    assert_ahead_by(0, &program, questions).await;
    Ok(program.kill().await?)
}

#[peer_test(strict)]
async fn static_c() -> peer::Result {
    if !has_library("libc.a") {
        skip_unavailable("the static C library is not installed; apt-get install libc6-dev");
    }
    follows_jumps(start_probe(&["-static"]).await, &PROBE_QUESTIONS).await
}

#[peer_test(strict)]
async fn dynamic_c() -> peer::Result {
    follows_jumps(start_probe(&[]).await, &PROBE_QUESTIONS).await
}

#[peer_test(strict)]
async fn every_function_and_system_call() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().advance(HOUR).await?;

    let readings = ask(&probe, "seconds").await;
    let expected = unix_millis(SystemTime::now() + HOUR) / 1000;
    assert_eq!(readings.len(), 10, "{readings:?}");
    for seconds in &readings {
        assert!(seconds.abs_diff(expected) < 600, "{readings:?}");
    }
    Ok(())
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: builds a Go program"]
async fn go() -> peer::Result {
    let text = r#"package main
        import ("bufio"; "fmt"; "os"; "time")
        func main() {
            for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
                before := time.Now()
                time.Sleep(20 * time.Millisecond)
                fmt.Println("=", time.Now().UnixMilli(), time.Since(before).Milliseconds())
            }
        }"#;
    let program = start_with_clock(go_program(text)?).await;
    follows_jumps(program, &["time"]).await
}

#[peer_test(strict)]
async fn python() -> peer::Result {
    let text = "import sys, threading, time
for _ in sys.stdin:
    before = time.monotonic()
    time.sleep(0.01)
    threading.Event().wait(0.01)
    print('=', time.time_ns() // 10**6, int((time.monotonic() - before) * 1000), flush=True)";
    let program = start_with_clock(python_program(text)).await;
    follows_jumps(program, &["time"]).await
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: builds and runs a Java program"]
async fn java() -> peer::Result {
    let text = r#"class Subject {
        public static void main(String[] arguments) throws Exception {
            for (var lines = new java.util.Scanner(System.in); lines.hasNextLine(); lines.nextLine()) {
                long before = System.nanoTime();
                Thread.sleep(10);
                java.util.concurrent.locks.LockSupport.parkUntil(System.currentTimeMillis() + 11);
                System.out.println("= " + System.currentTimeMillis() + " " + (System.nanoTime() - before) / 1000000);
            }
        }
    }"#;
    let program = start_with_clock(java_program("Subject", text)?).await;
    follows_jumps(program, &["time"]).await
}

#[peer_test(strict, timetrap = "3m")]
async fn erlang() -> peer::Result {
    let text = r#"(fun Loop() ->
        [_ | _] = io:get_line(""),
        {Slept, ok} = timer:tc(timer, sleep, [20]),
        io:format("= ~b ~b~n", [os:system_time(millisecond), Slept div 1000]),
        Loop()
    end)()"#;
    let program = start_with_clock(erlang_program(text)).await;
    follows_jumps(program, &["time"]).await
}

#[peer_test(strict)]
async fn node() -> peer::Result {
    let text = "process.stdin.on('data', () => {
        const at = performance.now();
        setTimeout(() => console.log(`= ${Date.now()} ${Math.floor(performance.now() - at)}`), 22);
    })";
    let program = start_with_clock(node_js_program(text)).await;
    follows_jumps(program, &["time"]).await
}

#[derive(Debug, Serialize, Deserialize)]
struct RustReading {
    time_of_std: SystemTime,
    time_of_rustix: SystemTime,
    /// The length of two relative waits of 10 ms.
    slept: Duration,
}

#[remote]
async fn read_in_rust() -> RustReading {
    use rustix::time::{ClockId, clock_gettime};

    let began = Instant::now();
    let nap = Duration::from_millis(10);
    let never = std::future::pending::<()>();
    tokio::time::timeout(nap, never).await.unwrap_err();
    let (_sender, receiver) = mpsc::channel::<()>();
    receiver.recv_timeout(nap).unwrap_err();

    let since_epoch = Duration::try_from(clock_gettime(ClockId::Realtime)).unwrap();
    RustReading {
        time_of_std: SystemTime::now(),
        time_of_rustix: UNIX_EPOCH + since_epoch,
        slept: began.elapsed(),
    }
}

#[peer_test(strict)]
async fn rust_with_and_without_a_lasting_tracer() -> peer::Result {
    for trace in ["0", "1"] {
        let node = ct_peer!({ clock: true, env: [("PEER_TRACE", trace)] }).await?;
        for hours_behind in [1, 2] {
            node.clock().set_back(HOUR).await?;

            let before = SystemTime::now();
            let reading = node.call(read_in_rust, ()).await?;
            let after = SystemTime::now();

            for time in [reading.time_of_std, reading.time_of_rustix] {
                let true_time = time + hours_behind * HOUR;
                assert!((before..=after).contains(&true_time), "{reading:?}");
            }
            let possible_sleep = Duration::from_millis(20)..=after.duration_since(before)?;
            assert!(possible_sleep.contains(&reading.slept), "{reading:?}");

            node.restart().await?;
        }
    }
    Ok(())
}
