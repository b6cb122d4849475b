//! A test fails for a program that is in its crash handler when the test ends, and for no healthy
//! one.

use peer::prelude::*;
use support::*;

use crate::performing;

const SEGV: Reason = Reason::Killed(libc::SIGSEGV);
const ABRT: Reason = Reason::Killed(libc::SIGABRT);

/// How a program is watched.
#[derive(Clone, Copy, Debug)]
enum Watch {
    Traced,
    /// As a program in another language is: it is traced only for a look.
    Foreign,
    Off,
}

/// Ends when the program stays where it is, or has ended.
#[peer_test]
#[ignore = "run by the other tests"]
async fn unnoticed() -> peer::Result {
    let steps = variable("STEPS");
    let options = performing(&steps.split(", ").chain(["idle hang"]).collect::<Vec<_>>());
    let options = match &*variable("WATCH") {
        "Foreign" => options.program(("env", [crate::subject()])),
        "Off" => options.env([("PEER_TRACE", "0")]),
        _ => options,
    };
    let program = ct_peer!(options.own_dir(true)).await?;
    program.input("\n")?;
    let process = format!("/proc/{}", program.os_pid().unwrap());
    // Without tracing, only a thread that waits can be examined.
    let waits = || {
        std::fs::read_to_string(format!("{process}/status"))
            .is_ok_and(|status| status.contains("State:\tS"))
    };
    let must_wait = variable("WATCH") == "Off" && !steps.contains("spin");
    let stays =
        || program.output().iter().any(|line| line.text() == "staying") && (!must_wait || waits());
    Ok(eventually(DEADLINE, || async {
        stays() || !std::fs::exists(&process).unwrap()
    })
    .await?)
}

/// Installs a handler that never ends in place of that of the node, and faults.
#[remote]
#[allow(unsafe_code, reason = "it breaks its process on purpose")]
fn crash_into_own_handler() {
    extern "C" fn hang(_: i32) {
        // SAFETY: a handler may call both functions, and the text has this length.
        unsafe {
            libc::write(2, c"staying\n".as_ptr().cast(), 8);
            loop {
                libc::pause();
            }
        }
    }
    // SAFETY: none.
    unsafe {
        libc::signal(libc::SIGSEGV, hang as *const () as usize);
        std::ptr::without_provenance_mut::<u8>(8).write_volatile(1);
    }
}

#[peer_test(nodes = 1)]
#[ignore = "run by `an_untraced_node_in_its_own_handler_has_crashed`"]
async fn node_in_own_handler(nodes: Nodes) -> peer::Result {
    nodes[0].cast(crash_into_own_handler, ());
    nodes[0].wait_for_line("staying").timeout(DEADLINE).await?;
    Ok(())
}

#[test]
fn an_untraced_node_in_its_own_handler_has_crashed() {
    let ran = run(driven!("node_in_own_handler").env("PEER_DUMP_DIR", ""));
    ran.failed()
        .says(&[&format!("{SEGV} at tests/differential/verdicts.rs")]);
}

/// Runs the cases side by side, since a handler that does not end is given five seconds.
fn check(cases: &[(&str, Watch)], verify: impl Fn(&str, Ran) + Sync) {
    std::thread::scope(|scope| {
        for (steps, watch) in cases {
            let mut command = driven!("unnoticed");
            command
                .env("STEPS", steps)
                .env("WATCH", format!("{watch:?}"))
                .env("PEER_DUMP_DIR", "");
            let (verify, name) = (
                &verify,
                std::thread::Builder::new().name(format!("{steps} ({watch:?})")),
            );
            name.spawn_scoped(scope, move || verify(steps, run(&mut command)))
                .unwrap();
        }
    });
}

fn is_healthy(_: &str, ran: Ran) {
    ran.passed();
}

/// The source location of the last step.
fn line(steps: &str) -> String {
    let (file, text, mark) = match steps.ends_with("abort") {
        true => ("main.rs", include_str!("subject/main.rs"), "// abort"),
        false => ("faults.rs", include_str!("subject/faults.rs"), "// fault"),
    };
    format!(
        "subject/{file}:{}",
        text.lines().position(|line| line.ends_with(mark)).unwrap() + 1
    )
}

fn is_stuck(steps: &str, ran: Ran) {
    let reason = if steps.ends_with("abort") { ABRT } else { SEGV };
    ran.failed().says(&[&reason.to_string(), &line(steps)]);
}

#[test]
fn a_fault_that_was_handled_is_no_crash() {
    for watch in [Watch::Traced, Watch::Foreign, Watch::Off] {
        for handler in [
            "return",
            "return nodefer siginfo",
            "return onstack",
            "jump",
            "jump onstack masked",
        ] {
            let steps = ["hang", "spin"]
                .map(|idle| format!("handle {handler}, fault 1, block, idle {idle}"));
            check(&[(&steps[0], watch), (&steps[1], watch)], is_healthy);
        }
    }
}

#[test]
fn a_program_that_handles_one_fault_after_another_is_healthy() {
    for steps in ["handle slowly, fault 100000", "handle slowly, fault alike"] {
        check(
            &[(steps, Watch::Traced), (steps, Watch::Foreign)],
            is_healthy,
        );
    }
}

#[test]
fn the_end_of_a_child_is_no_crash() {
    let cases = [
        "child clone exit",
        "child clone crash",
        "child clone-vm exit",
        "child clone-vm crash",
    ];
    check(&cases.map(|steps| (steps, Watch::Traced)), is_healthy);
}

#[test]
fn a_handler_that_does_not_end_is_a_crash() {
    let cases = [
        "handle hang, fault 1",
        "handle deep, fault 1",
        "handle chain, fault 1",
        "handle hang nodefer resethand, fault 1",
        "handle hang onstack siginfo, fault 1",
        "handle hang masked, fault 1",
        "handle hang masked, abort",
        "handle return, fault 5000, handle hang, fault 1",
        "handle spin nodefer resethand siginfo, fault 1",
    ];
    for watch in [Watch::Traced, Watch::Foreign] {
        check(
            &[
                &cases.map(|steps| (steps, watch))[..],
                &[("handle spin, fault 1", watch)],
            ]
            .concat(),
            is_stuck,
        );
    }
}

#[test]
fn a_handler_that_waits_is_found_without_tracing() {
    check(
        &["handle hang onstack, fault 1", "handle hang, fault 1"].map(|steps| (steps, Watch::Off)),
        is_stuck,
    );
}

#[test]
fn a_crash_has_its_line_after_children_and_handled_faults() {
    let cases = [
        "child fork exit, child clone exit, fault 1",
        "handle abort, fault 1",
        "handle abort nodefer onstack, fault 1",
        "handle delegate, fault 1",
        "handle return resethand, fault 1, handle jump, fault 3, handle abort, abort",
    ];
    check(&cases.map(|steps| (steps, Watch::Traced)), |steps, ran| {
        ran.failed().says(&[&line(steps)])
    });
}

#[peer_test]
#[ignore = "run by `a_tool_that_exits_with_the_status_of_a_crash_has_its_line`"]
async fn reads_a_tool() -> peer::Result {
    let tool = ct_peer!(
        StartOptions::new()
            .program(crate::subject())
            .args(["handle exit", "fault 1"])
    )
    .await?;
    let process = format!("/proc/{}", tool.os_pid().unwrap_or_default());
    eventually(DEADLINE, || async { !std::fs::exists(&process).unwrap() }).await?;
    tool.all_output();
    Ok(())
}

#[test]
fn a_tool_that_exits_with_the_status_of_a_crash_has_its_line() {
    run(driven!("reads_a_tool").env("PEER_DUMP_DIR", ""))
        .failed()
        .says(&[&Reason::Exited(139).to_string(), &line("fault 1")]);
}

#[peer_test]
#[ignore = "run by `a_failed_test_names_the_switch_if_tracing_can_explain_it`"]
async fn fails_beside_a_program() -> peer::Result {
    let program = ct_peer!(performing(&[variable("STEPS"), "idle hang".to_owned()])).await?;
    program.input("\n")?;
    printed(&program, "staying").await;
    Err(variable("ERROR").into())
}

#[test]
fn a_failed_test_names_the_switch_if_tracing_can_explain_it() {
    let interrupted = std::io::Error::from(rustix::io::Errno::INTR).to_string();
    let cases = [
        ("wait recv hup", &*interrupted, true),
        ("wait recv hup", "no quorum", false),
        ("threads 2", &*interrupted, false),
    ];
    for (steps, error, is_named) in cases {
        let text = run(driven!("fails_beside_a_program")
            .env("STEPS", steps)
            .env("ERROR", error)
            .env("PEER_DUMP_DIR", ""))
        .failed()
        .text();
        assert!(
            text.contains(error) && text.contains("set PEER_TRACE=0") == is_named,
            "{text}"
        );
    }
}
