//! A skip ends the waits of each language. For each line of input, a program begins waits of an
//! hour, and prints their number. At the end of each wait, it prints the index of that wait and the
//! seconds that it took.

use peer::prelude::*;
use support::clocks::MINUTE;
use support::clocks::programs::{ask, compile, read_answer, start_with_clock};

use crate::clocks::languages::{
    erlang_program, go_program, java_program, node_js_program, python_program,
};

/// What happens to a program while its waits are running.
#[derive(Clone, Copy)]
enum Disturbance {
    None,
    /// The program is paused during the second skip.
    Pause,
    /// The program gets a signal that it ignores, after the first and the second skip.
    IgnoredSignal,
}

fn send_ignored_signal(sleeper: &Peer) {
    let pid = rustix::process::Pid::from_raw(sleeper.os_pid().unwrap().cast_signed()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::WINCH).unwrap();
}

/// Skips an hour in three parts, and asserts that each wait has ended, but none too early.
async fn wakes(sleeper: &Peer, line: &str, disturbance: Disturbance) -> peer::Result {
    let wait_count = ask(sleeper, line).await[0];
    assert!(wait_count > 1);

    sleeper.clock().skip(30 * MINUTE).await?;
    match disturbance {
        Disturbance::None => {}
        Disturbance::Pause => sleeper.pause().await?,
        Disturbance::IgnoredSignal => send_ignored_signal(sleeper),
    }

    sleeper.clock().skip(29 * MINUTE).await?;
    match disturbance {
        Disturbance::None => {}
        Disturbance::Pause => sleeper.resume().await?,
        Disturbance::IgnoredSignal => send_ignored_signal(sleeper),
    }

    sleeper.clock().skip(MINUTE).await?;
    for _ in 0..wait_count {
        let answer = read_answer(sleeper).await;
        let seconds = answer[1];
        assert!(seconds >= 3599, "wait {} took {seconds} s", answer[0]);
    }
    Ok(())
}

async fn follows_skips(options: StartOptions) -> peer::Result {
    let sleeper = start_with_clock(options).await;
    wakes(&sleeper, "all", Disturbance::None).await?;
    wakes(&sleeper, "all", Disturbance::Pause).await?;
    Ok(sleeper.kill().await?)
}

#[peer_test(strict)]
async fn c() -> peer::Result {
    let text = include_str!("../../fixtures/programs/clocks/sleepers.c");
    let program = compile("sleepers.c", text, &[]);
    let sleeper = start_with_clock(StartOptions::new().program(program)).await;

    // After the line `traced`, the program has a signal handler, and so stays traced.
    for line in ["all", "traced"] {
        wakes(&sleeper, line, Disturbance::None).await?;
        wakes(&sleeper, "resumable", Disturbance::Pause).await?;
    }
    Ok(())
}

/// The tracer repeats a call that an ignored signal has interrupted.
#[peer_test(strict)]
async fn an_ignored_signal_loses_no_skipped_time() -> peer::Result {
    // Python would repeat an interrupted call itself, so this program calls the C library.
    let text = r#"import ctypes, select, time
input()
print('= 2', flush=True)
begun = time.monotonic()
poller = select.epoll()
result = ctypes.CDLL(None).epoll_wait(poller.fileno(), bytes(16), 1, 3600000)
print(f'= {result} {int(time.monotonic() - begun)}\n' * 2, flush=True)
input()"#;
    let sleeper = start_with_clock(python_program(text)).await;
    wakes(&sleeper, "all", Disturbance::IgnoredSignal).await?;
    Ok(sleeper.kill().await?)
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: builds a Go program"]
async fn go() -> peer::Result {
    let text = r#"package main
        import ("bufio"; "context"; "fmt"; "os"; "time")
        func main() {
            waits := []func(){
                func() { time.Sleep(time.Hour) },
                func() { <-time.NewTicker(time.Hour).C },
                func() { limited, _ := context.WithTimeout(context.Background(), time.Hour); <-limited.Done() },
                func() { from, to, _ := os.Pipe(); from.SetDeadline(time.Now().Add(time.Hour)); from.Read([]byte{0}); to.Close() },
            }
            for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("=", len(waits)) {
                for kind := range waits {
                    go func(kind int, at time.Time) { waits[kind](); fmt.Println("=", kind, int(time.Since(at).Seconds())) }(kind, time.Now())
                }
            }
        }"#;
    follows_skips(go_program(text)?).await
}

#[peer_test(strict, timetrap = "3m")]
#[ignore = "slow: builds and runs a Java program"]
async fn java() -> peer::Result {
    let text = r#"import java.util.concurrent.*;
    class Sleeper {
        interface Wait { void run() throws Exception; }
        public static void main(String[] arguments) throws Exception {
            var selector = java.nio.channels.Selector.open();
            var pool = Executors.newScheduledThreadPool(1);
            Runnable nothing = () -> {};
            pool.submit(nothing).get();
            Wait[] waits = {
                () -> Thread.sleep(3600000),
                () -> { var lock = new Object(); synchronized (lock) { lock.wait(3600000); } },
                () -> new Semaphore(0).tryAcquire(1, TimeUnit.HOURS),
                () -> java.util.concurrent.locks.LockSupport.parkUntil(System.currentTimeMillis() + 3600000),
                () -> pool.schedule(nothing, 1, TimeUnit.HOURS).get(),
                () -> selector.select(3600000),
            };
            for (var lines = new java.util.Scanner(System.in); lines.hasNextLine(); lines.nextLine()) {
                for (int index = 0; index < waits.length; index++) {
                    long kind = index, at = System.nanoTime();
                    new Thread(new FutureTask<>(() -> {
                        waits[(int) kind].run();
                        System.out.println("= " + kind + " " + (System.nanoTime() - at) / 1000000000);
                        return null;
                    })).start();
                }
                System.out.println("= " + waits.length);
            }
        }
    }"#;
    follows_skips(java_program("Sleeper", text)?).await
}

/// Some versions of Node.js set up an io_uring, but keep their timers elsewhere.
#[peer_test(strict, allow = ["clock"])]
async fn node() -> peer::Result {
    let text = "process.stdin.on('data', () => {
        const at = performance.now(), done = kind => console.log(`= ${kind} ${Math.floor((performance.now() - at) / 1000)}`);
        setTimeout(done, 3600000, 0);
        const interval = setInterval(() => { clearInterval(interval); done(1) }, 3600000);
        require('child_process').spawn('sleep', ['3600']).on('exit', () => done(2));
        console.log('= 3');
    })";
    follows_skips(node_js_program(text)).await
}

#[peer_test(strict)]
async fn python() -> peer::Result {
    let text = "import asyncio, os, select, sys, threading, time
waits = [time.sleep, threading.Event().wait, lambda s: asyncio.run(asyncio.sleep(s)),
    lambda s: select.select([], [], [], s), lambda s: select.poll().poll(s * 1000)]
def report(kind, at): waits[kind](3600); os.write(1, b'= %d %d\\n' % (kind, time.monotonic() - at))
for _ in sys.stdin:
    for kind in range(len(waits)): threading.Thread(target=report, args=(kind, time.monotonic())).start()
    os.write(1, b'= %d\\n' % len(waits))";
    follows_skips(python_program(text)).await
}

#[peer_test(strict, timetrap = "3m")]
async fn erlang() -> peer::Result {
    let text = r#"Waits = [{0, fun() -> receive after 3600000 -> ok end end},
        {1, fun() -> erlang:send_after(3600000, self(), due), receive due -> ok end end}],
    timer:sleep(0),
    (fun Loop() ->
        [_ | _] = io:get_line(""),
        [spawn(fun() -> {Took, ok} = timer:tc(Wait), io:format("= ~b ~b~n", [Kind, Took div 1000000]) end) || {Kind, Wait} <- Waits],
        io:format("= 2~n"),
        Loop()
    end)()"#;
    follows_skips(erlang_program(text)).await
}
