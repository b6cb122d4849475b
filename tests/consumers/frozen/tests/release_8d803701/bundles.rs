//! The new fields of `summary.json` and `timeline.jsonl`.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use peer::prelude::*;
use serde_json::{json, Value};

use crate::support::{bundle_of, read};

#[remote]
fn abort(port: u16) {
    let _connection = TcpStream::connect(("127.0.0.1", port)).unwrap();
    std::process::abort()
}

mod input {
    use super::*;

    #[peer_test(nodes = 2)]
    #[ignore = "other tests run it"]
    async fn crash(nodes: Nodes) -> peer::Result {
        writeln!(peer::test_writer(), "from a logger")?;
        // The test sees only that a connection closes. A crash that it had observed would not be the first cause.
        let listener = TcpListener::bind("127.0.0.1:0")?;
        nodes[1].cast(abort, (listener.local_addr()?.port(),));
        listener.accept()?.0.read_to_end(&mut Vec::new())?;
        Err("the test saw no reply".into())
    }

    #[cfg(feature = "faults")]
    #[peer_test]
    #[ignore = "other tests run it"]
    async fn write_skew() -> peer::Result {
        crate::histories::write_skew(peer::history::Isolation::Serializable).check().await
    }
}

#[peer_test]
fn of_a_crash() -> peer::Result {
    let bundle = bundle_of("bundles::input::crash", &[]);
    let summary: Value = serde_json::from_str(&read(bundle.join("summary.json")))?;
    let has = |pointer: &str, part: &str| {
        let text = summary.pointer(pointer).and_then(Value::as_str);
        assert!(text.is_some_and(|text| text.contains(part)), "{pointer} lacks `{part}`: {summary:#}");
    };
    has("/rerun", "bundles::input::crash");
    has("/nodes/1/label", "nodes[1]");
    has("/nodes/1/short_name", "");
    has("/first_cause/class", "proof");
    has("/first_cause/summary", "");
    has("/first_cause/sites/0/location", "bundles.rs:14");
    assert_eq!(summary["first_cause"]["sites"][0]["node"], summary["first_cause"]["node"]);
    assert_eq!([&summary["nodes"][0]["errors"], &summary["nodes"][0]["other_errors"]], [&json!([]), &json!(0)]);

    let events: Vec<Value> = read(bundle.join("timeline.jsonl")).lines().map(str::parse).collect::<Result<_, _>>()?;
    let mut of_the_test = events.iter().filter(|event| event["kind"] == "output" && event["node"] == "");
    assert!(of_the_test.any(|event| event["text"] == "from a logger"), "{events:#?}");
    Ok(())
}

#[cfg(feature = "faults")]
#[peer_test]
fn of_a_cycle() -> peer::Result {
    let bundle = bundle_of("bundles::input::write_skew", &[]);
    let summary: Value = serde_json::from_str(&read(bundle.join("summary.json")))?;
    assert!(summary["violation"].is_string(), "{summary:#}");
    let labels = [0, 1].map(|row| summary["counterexample"][row]["label"].as_str().unwrap());
    let cycle = summary["cycle"].as_array().ok_or("the summary has no cycle")?;
    assert!(cycle.len() == 2 && cycle.iter().all(|edge| edge["kind"] == "rw" && edge["text"].is_string()));
    for [from, to] in [labels, [labels[1], labels[0]]] {
        assert!(cycle.iter().any(|edge| edge["from"] == from && edge["to"] == to), "{summary:#}");
    }
    assert_eq!(summary["workloads"][0]["history"], "history");
    let periods = summary["workloads"][0]["periods"].as_array().ok_or("the workload has no periods")?;
    let total = |field: &str| periods.iter().map(|period| period[field].as_u64().unwrap()).sum::<u64>();
    assert_eq!(["ok", "fail", "unknown"].map(total), [3, 0, 0]);
    assert!(periods.iter().all(|period| period["at"].is_number() && period["took"].is_number()));
    Ok(())
}
