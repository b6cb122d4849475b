//! The new fields of `summary.json` and `timeline.jsonl`.

use peer::prelude::*;

use crate::support::{json_lines, run, shell, FAILED};

const LINE: &str = r#"{"level":"error","msg":"no quorum"}"#;

#[peer_test]
#[ignore = "other tests run it"]
async fn input() -> peer::Result {
    let server = ct_peer!(shell(&format!("echo '{LINE}'"))).await?;
    server.kill().await?;
    Err("on purpose".into())
}

#[peer_test]
fn a_peer_has_a_label_and_a_structured_line_has_a_message() {
    let run = run("bundles::input", &[], FAILED);

    let summary = run.summary("bundles::input");
    assert!(summary["nodes"][0]["label"].is_string(), "{summary:#}");

    let events = json_lines(run.bundle("bundles::input").join("timeline.jsonl"));
    let line = events.iter().find(|event| event["text"] == LINE).expect("the timeline has the line");
    assert!(line["message"].as_str().is_some_and(|message| message.contains("no quorum")), "{line}");
}
