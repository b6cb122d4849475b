//! No request hides a panic: it fails the test if it ends its process, and is a warning otherwise.

use peer::prelude::*;
use support::outcomes::{ANY, lines_like};
use support::{Ran, run, under_main};

const REQUESTS: [&str; 4] = ["kill", "stop", "restart", "none"];

fn request_while_unwinding(kind: &str, request: &str) -> Ran {
    run(under_main!("request_while_unwinding")
        .env("KIND", kind)
        .env("REQUEST", request)
        .env("PEER_DUMP_DIR", "off"))
}

#[peer_test]
fn a_panic_of_the_main_thread_is_a_crash_while_it_unwinds() {
    for kind in ["Exec", "Program"] {
        for request in REQUESTS {
            let ran = request_while_unwinding(kind, request).failed();
            ran.says(&[&Reason::Exited(101).to_string(), "no quorum"]);

            // A kill is announced before it is known to have no effect.
            let text = ran.text();
            let announces_kill = text.contains("killed by `kill`");
            let retracts_kill = text.contains("`kill` came too late");
            assert_eq!(announces_kill, retracts_kill, "{text}");
        }
    }
}

#[peer_test]
fn a_panic_of_another_thread_keeps_its_line() {
    let warning =
        format!("[peer] `crashes::unwinding::{ANY}programs/crashes/dying.rs{ANY}no quorum");
    for request in REQUESTS {
        let text = request_while_unwinding("Node", request).passed().text();
        assert_eq!(lines_like(&text, &warning), 1, "{text}");
    }
}
