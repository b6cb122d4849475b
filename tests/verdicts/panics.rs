//! No request hides a panic: it fails the test if it ends its process, and has a line otherwise.

use peer::prelude::*;
use support::outcomes::{ANY, lines_like};
use support::{Ran, driven, run, variable};

use crate::subject::{Death, Kind, Subject};

const REQUESTS: [&str; 4] = ["kill", "stop", "restart", "nothing"];

#[peer_test]
#[ignore = "other tests run it"]
async fn request_while_unwinding() -> peer::Result {
    let kind = [Kind::Node, Kind::Exec, Kind::Program]
        .into_iter()
        .find(|kind| format!("{kind:?}") == variable("KIND"));
    let subject = Subject::start(kind.unwrap(), false).await?;
    subject
        .begin_to_die(&mut subject.arm().await?, Death::Panic)
        .await?;
    let _ = match &*variable("REQUEST") {
        "kill" => subject.peer.kill().await,
        "stop" => subject.peer.stop().await,
        "restart" => subject.peer.restart().await,
        _ => Ok(()),
    };
    Ok(())
}

fn ran(kind: &str, request: &str) -> Ran {
    run(driven!("request_while_unwinding")
        .env("KIND", kind)
        .env("REQUEST", request)
        .env("PEER_DUMP_DIR", "off"))
}

#[peer_test]
async fn a_panic_of_the_main_thread_is_a_crash_while_it_unwinds() {
    for kind in ["Exec", "Program"] {
        for request in REQUESTS {
            let ran = ran(kind, request).failed();
            ran.says(&[&Reason::Exited(101).to_string(), "no quorum"]);
            // A kill is announced before it is known to have no effect.
            let text = ran.text();
            assert_eq!(
                text.contains("killed by `kill`"),
                text.contains("`kill` came too late"),
                "{text}"
            );
        }
    }
}

#[peer_test]
async fn a_panic_of_another_thread_keeps_its_line() {
    for request in REQUESTS {
        let text = ran("Node", request).passed().text();
        assert_eq!(
            lines_like(
                &text,
                format!("[peer] `panics::{ANY}tests/verdicts/dying.rs{ANY}no quorum")
            ),
            1,
            "{text}"
        );
    }
}
