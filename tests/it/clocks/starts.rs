//! No process misses its clock, whatever happens during its start.

use peer::prelude::*;
use support::clocks::execs::{assert_date_is_ahead, disturb_execs};
use support::clocks::programs::{read_answer, start_shell, start_with_clock};
use support::clocks::{HOUR, hours_ahead};
use support::{Harness, run, says, test_name, under_main};

use crate::clocks::machine::{is_traced, start_busy_loops};

#[peer_test(strict, weight = 4, timetrap = "10m")]
async fn many_starts_under_load() -> peer::Result {
    let starts: usize = std::env::var("CLOCK_STARTS").map_or(Ok(100), |starts| starts.parse())?;
    let _load = start_busy_loops().await;

    let restarts = async |trace: &str| -> peer::Result {
        let node = ct_peer!({ clock: true, env: [("PEER_TRACE", trace)] }).await?;
        node.clock().advance(HOUR).await?;
        for _ in 0..starts.div_ceil(4) {
            node.kill().await?;
            node.restart().await?;
            assert_eq!(hours_ahead(&node).await, 1);
            assert_eq!(is_traced(&node), trace == "1");
        }
        Ok(node.clock().heal().await?)
    };
    tokio::try_join!(restarts("0"), restarts("0"), restarts("1"), restarts("1"))?;
    Ok(())
}

#[peer_test(strict, weight = 4, timetrap = "5m")]
async fn pauses_and_kills_during_execs() -> peer::Result {
    disturb_execs(10).await
}

#[peer_test]
async fn a_wait_for_any_child_in_the_test_loses_no_clock() {
    run(&mut under_main!("beside_a_wait_for_any_child")).passed();
}

#[peer_test(strict)]
async fn a_traced_server_passes_its_clock_on_from_any_thread() -> peer::Result {
    let subject = test_name(module_path!(), "executes_date");
    let options = StartOptions::new()
        .program(Harness::Main.executable())
        .args(Harness::Main.arguments(&subject))
        .env([("PEER_TRACE", "1")]);
    let server = start_with_clock(options).await;
    server.clock().advance(HOUR).await?;

    // The first date comes from a child, and the second one from the program that the server
    // executes.
    server.input("\n")?;
    assert_date_is_ahead(&server).await;
    assert_date_is_ahead(&server).await;
    Ok(server.kill().await?)
}

#[peer_test(strict, timetrap = "5m")]
async fn the_end_of_a_job_does_not_interrupt_the_exec_of_its_shell() {
    let script = "n=0; while [ $n -lt 300 ] && /bin/sh -c ': & : & : & exec /bin/true'; do \
                  n=$((n + 1)); echo; done; echo = $n; read _";
    let shell = start_shell(script).await;
    assert_eq!(read_answer(&shell).await, [300]);
}

#[peer_test(strict)]
async fn a_missing_program_has_its_usual_error() {
    let started = ct_peer!({ clock: true, program: "/no/such/program" }).await;
    says(started.unwrap_err(), &["No such file"]);
}

#[peer_test]
async fn a_machine_that_forbids_tracing_refuses_the_option() {
    run(under_main!("without_ptrace").env("PEER_STRICT", "1")).passed();
}
