//! Jumps reach the programs of each language. For each line of input, such a program sleeps for
//! 20 ms, and then prints its wall clock and the length of that sleep.

use std::time::{Instant, SystemTime};

use peer::prelude::*;
use support::clocks::programs::{ask, start_probe, start_with_clock, write_source};
use support::clocks::{HOUR, millis};
use support::installed::{installed, skip_unavailable};
use support::{command, run};

/// Checks the answers to `questions` with a true clock, after each of two jumps, after a restart,
/// and after healing.
async fn follows_jumps(probe: Peer, questions: &[&str]) -> peer::Result {
    let is_ahead_by = async |hours: i64| {
        for question in questions {
            let expected = || millis(SystemTime::now()) + hours * HOUR.as_millis() as i64;
            let (before, answer, after) = (expected(), ask(&probe, question).await, expected());
            assert!(
                (before..=after).contains(&answer[0]),
                "{question}: {answer:?} is not in {before}..={after}"
            );
            assert!(
                (19..=after - before + 1).contains(&answer[1]),
                "{question}: {answer:?}"
            );
        }
    };
    is_ahead_by(0).await;
    probe.clock().advance(HOUR).await?;
    is_ahead_by(1).await;
    probe.clock().set_back(3 * HOUR).await?;
    is_ahead_by(-2).await;
    probe.kill().await?;
    probe.restart().await?;
    is_ahead_by(-2).await;
    probe.clock().heal().await?;
    is_ahead_by(0).await;
    Ok(probe.kill().await?)
}

const IN_C: [&str; 5] = ["time", "fork", "exec", "exec_in_thread", "time"];

#[peer_test(strict)]
async fn static_c() -> peer::Result {
    if !run(command("cc").arg("-print-file-name=libc.a"))
        .stdout
        .starts_with('/')
    {
        skip_unavailable("the static C library is not installed; apt-get install libc6-dev");
    }
    follows_jumps(start_probe(&["-static"]).await, &IN_C).await
}

#[peer_test(strict)]
async fn dynamic_c() -> peer::Result {
    follows_jumps(start_probe(&[]).await, &IN_C).await
}

#[peer_test(strict)]
async fn every_function_and_system_call() -> peer::Result {
    let probe = start_probe(&[]).await;
    probe.clock().advance(HOUR).await?;
    let (seconds, expected) = (
        ask(&probe, "seconds").await,
        millis(SystemTime::now() + HOUR) / 1000,
    );
    assert!(
        seconds.len() == 10 && seconds.iter().all(|it| it.abs_diff(expected) < 600),
        "{seconds:?}"
    );
    Ok(())
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: it builds a Go program"]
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
    let (mut go, folder) = (command(installed("go", "golang-go")), priv_dir()?);
    run(go
        .arg("build")
        .arg(write_source("subject.go", text))
        .current_dir(&folder)
        .env("GOCACHE", folder.join("cache")))
    .passed();
    follows_jumps(
        start_with_clock(StartOptions::new().program(folder.join("subject"))).await,
        &["time"],
    )
    .await
}

#[peer_test(strict)]
async fn python() -> peer::Result {
    let text = "import sys, threading, time\nfor _ in sys.stdin: \
        before = time.monotonic(); time.sleep(0.01); threading.Event().wait(0.01); \
        print('=', time.time_ns() // 10**6, int((time.monotonic() - before) * 1000), flush=True)";
    let options = StartOptions::new()
        .program(installed("python3", "python3"))
        .args(["-c", text]);
    follows_jumps(start_with_clock(options).await, &["time"]).await
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: it builds and runs a Java program"]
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
    run(command(installed("javac", "default-jdk-headless")).arg(write_source("Subject.java", text)))
        .passed();
    let java = StartOptions::new()
        .program(installed("java", "default-jdk-headless"))
        .current_dir(priv_dir()?);
    follows_jumps(
        start_with_clock(java.args(["-XX:-UsePerfData", "Subject"])).await,
        &["time"],
    )
    .await
}

#[peer_test(strict, timetrap = "3m")]
async fn erlang() -> peer::Result {
    let text = r#"(fun Loop() ->
        [_ | _] = io:get_line(""),
        {Slept, ok} = timer:tc(timer, sleep, [20]),
        io:format("= ~b ~b~n", [os:system_time(millisecond), Slept div 1000]),
        Loop()
    end)()"#;
    let options = StartOptions::new()
        .program(installed("erl", "erlang-base"))
        .args(["-noshell", "-eval", text]);
    follows_jumps(start_with_clock(options.own_dir(true)).await, &["time"]).await
}

#[peer_test(strict)]
async fn node() -> peer::Result {
    let text = "process.stdin.on('data', () => {
        const at = performance.now();
        setTimeout(() => console.log(`= ${Date.now()} ${Math.floor(performance.now() - at)}`), 22);
    })";
    follows_jumps(
        start_with_clock(
            StartOptions::new()
                .program(installed("node", "nodejs"))
                .args(["-e", text]),
        )
        .await,
        &["time"],
    )
    .await
}

/// Returns the times of std and rustix, and the length of two relative waits.
#[remote]
async fn read_in_rust() -> ([SystemTime; 2], Duration) {
    let (before, nap) = (Instant::now(), Duration::from_millis(10));
    tokio::time::timeout(nap, std::future::pending::<()>())
        .await
        .unwrap_err();
    std::sync::mpsc::channel::<()>()
        .1
        .recv_timeout(nap)
        .unwrap_err();
    let of_rustix =
        Duration::try_from(rustix::time::clock_gettime(rustix::time::ClockId::Realtime)).unwrap();
    (
        [SystemTime::now(), SystemTime::UNIX_EPOCH + of_rustix],
        before.elapsed(),
    )
}

#[peer_test(strict)]
async fn rust_with_and_without_a_lasting_tracer() -> peer::Result {
    for trace in ["0", "1"] {
        let node = ct_peer!({ clock: true, env: [("PEER_TRACE", trace)] }).await?;
        for hours in [1, 2] {
            node.clock().set_back(HOUR).await?;
            let (before, (times, slept), after) = (
                SystemTime::now(),
                node.call(read_in_rust, ()).await?,
                SystemTime::now(),
            );
            assert!(
                times
                    .iter()
                    .all(|time| (before..=after).contains(&(*time + hours * HOUR))),
                "{times:?}"
            );
            assert!(
                (Duration::from_millis(20)..=after.duration_since(before)?).contains(&slept),
                "{slept:?}"
            );
            node.restart().await?;
        }
    }
    Ok(())
}
