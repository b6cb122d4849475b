//! The new fields of `timeline.jsonl`. `summary.json` has none, so this checks some that no earlier program reads.

use peer::prelude::*;

use crate::support::{json_lines, run, shell, FAILED, LONG};

const WARNING: &str = "2026-01-01T00:00:00Z WARN the disk is slow";
const ERROR: &str = "2026-01-01T00:00:01Z ERROR no quorum";

mod input {
    use super::*;

    #[peer_test]
    #[ignore = "other tests run it"]
    async fn logs() -> peer::Result {
        for server in [ct_peer!(shell("")).await?, ct_peer!(shell("")).await?] {
            server.input(format!("echo {WARNING}; echo {ERROR}; echo {ERROR}; echo done\n"))?;
            server.wait_for_line("done").timeout(LONG).await?;
        }
        panic!("on purpose");
    }
}

#[peer_test]
fn of_log_lines() {
    let run = run("bundles::input::logs", &[("PEER_FULL_REPORT", "1")], FAILED);
    let events = json_lines(run.bundle("bundles::input::logs").join("timeline.jsonl"));
    let [warnings, errors] = [WARNING, ERROR].map(|text| Vec::from_iter(events.iter().filter(|it| it["text"] == text)));
    assert_eq!((warnings.len(), errors.len()), (2, 4), "{events:#?}");
    for (lines, level, other) in [(&warnings, "warning", "error"), (&errors, "error", "warning")] {
        for line in lines {
            assert!(line["kind"] == "output" && line[level] == true && line[other] != true, "{line}");
            assert!(line["version"] == 1 && line["group"].is_u64() && line["group"] == lines[0]["group"], "{line}");
        }
    }
    assert_ne!(warnings[0]["group"], errors[0]["group"]);

    let summary = run.summary("bundles::input::logs");
    assert!(summary["version"] == 1 && summary["verdict"] == "failed", "{summary:#}");
    let error = &summary["nodes"][0]["errors"][0];
    assert!(error["text"].is_string() && error["count"] == 2, "{summary:#}");
    assert!(error["first"].as_f64().unwrap() <= error["last"].as_f64().unwrap(), "{summary:#}");
}
