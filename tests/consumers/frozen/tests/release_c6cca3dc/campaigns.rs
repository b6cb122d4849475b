//! `campaign.json`. `peer` has no reader for it, so these tests check that a new file has the fields of the one in
//! `stored/campaigns`, which they left at c6cca3dc, and that both say the same. How later rounds vary is not frozen.

use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};

use peer::history::{History, Registers};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use serde_json::Value;

use crate::support::{is_mode, json, kill, ms, run, stored, unclear_answer, Run, LONG};

const INPUT: &str = "campaigns::input";

/// The first round lasts until its trigger has fired, since no write succeeds before. Later runs end at once.
#[peer_test(nodes = 1, program = "cat", input = Input::Fed, timetrap = "5 min")]
#[ignore = "other tests run it"]
async fn input(nodes: Nodes) -> peer::Result {
    static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
    static HAS_FIRED: AtomicBool = AtomicBool::new(false);
    let is_first = !HAS_BEGUN.swap(true, Ordering::SeqCst);
    let fire = async |_| {
        HAS_FIRED.store(true, Ordering::SeqCst);
        Ok(())
    };
    let trigger = Fault::custom("notice", fire, async |_| Ok(())).when("elected").after(ms(0)..ms(0));
    let nemesis = Nemesis::new(&nodes).role("leader", || ready(nodes.first()));
    let nemesis = nemesis.faults([Fault::pause().of("leader"), trigger]);
    let nemesis = nemesis.lasting(ms(1)..ms(2)).gaps(ms(1)..ms(2)).progress(0).recovery(LONG);
    if is_first {
        let history = History::<Registers<u64>>::new().timeout(LONG).interval(ms(1));
        let workload = history.clients(1, async |client| {
            if HAS_FIRED.load(Ordering::SeqCst) {
                client.write("x", 1, ready(Ok::<_, String>(()))).await;
                client.read("x", ready(Ok::<_, String>(Some(1)))).await;
            } else {
                nodes[0].input("elected\n").unwrap();
                nodes[0].next_line().timeout(LONG).await.unwrap();
            }
        });
        nemesis.run(Duration::ZERO, workload).await?;
        history.check().await?;
    } else {
        let _ = nemesis.run(Duration::ZERO, ready(Ok(()))).await;
    }
    nodes[0].kill().await?;
    if is_mode("fail") {
        return Err("on purpose".into());
    }
    unclear_answer().await
}

/// Whether `new` has each field of `old`, with the same type.
fn has_fields(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Object(old), Value::Object(_)) => old.iter().all(|(key, old)| has_fields(old, &new[key])),
        (Value::Array(old), Value::Array(new)) => old.iter().all(|old| new.iter().any(|new| has_fields(old, new))),
        (Value::Number(old), Value::Number(new)) => old.is_f64() || new.is_u64(),
        _ => std::mem::discriminant(old) == std::mem::discriminant(new),
    }
}

/// Checks what holds for every campaign of `input`. Returns the stored summary and the new one.
fn agrees_with_file(run: &Run, name: &str) -> [Value; 2] {
    let (old, new) = (json(stored("campaigns").join(name)), json(&run.files("campaign.json")[0]));
    assert!(has_fields(&old, &new), "{old:#}\n{new:#}");
    for field in ["type", "version", "event", "name", "seed", "guided", "limit", "unlisted"] {
        assert_eq!(old[field], new[field], "{field}");
    }
    for meeting in old["meetings"].as_array().unwrap() {
        let is_same = |it: &&Value| ["fault", "role", "event"].iter().all(|field| it[field] == meeting[field]);
        let same = new["meetings"].as_array().unwrap().iter().find(is_same).unwrap_or_else(|| panic!("{new:#}"));
        let counts = [&same["failed"], &same["rounds"], &same["count"], &new["faults"]].map(Value::as_u64);
        assert!(counts.is_sorted() && same["rounds"] != 0, "{new:#}");
        assert_eq!(same["failed"] == 0, new["failed"] == 0, "{new:#}");
    }
    assert!(new["operations"].as_u64() >= Some(1), "{new:#}");
    [old, new]
}

/// The first round runs, however short the campaign is.
#[test]
fn without_a_finding() {
    let run = run(INPUT, &[("PEER_CAMPAIGN", "1ms"), ("PEER_SEED", "7"), ("PEER_JOBS", "1")], 0);
    for campaign in agrees_with_file(&run, "passed.json") {
        assert!(campaign["event"] == "over" && campaign["guided"] == true, "{campaign:#}");
        assert!(campaign["exec_time"].as_f64() >= campaign["limit"].as_f64(), "{campaign:#}");
        assert!(
            campaign["rounds"] != 0 && campaign["failed"] == 0 && campaign["findings"][0].is_null(),
            "{campaign:#}"
        );
        assert!(campaign["warnings"][0]["count"].as_u64() >= Some(1), "{campaign:#}");
    }
}

/// The test interrupts the campaign once that has shrunk its finding.
#[test]
fn with_a_finding() -> peer::Result {
    let variables =
        [("PEER_CAMPAIGN", "10m"), ("PEER_SEED", "7"), ("PEER_JOBS", "1"), ("PEER_GUIDE", "off"), ("MODE", "fail")];
    let mut run = Run::start(INPUT, &variables);
    let is_enough = |it: &Value| it["findings"][0]["shrunk"].is_object();
    let running =
        peer::block_on(eventually(2 * LONG, async || run.files("campaign.json").iter().map(json).find(is_enough)));
    assert_eq!(running.unwrap()["event"], "running");
    assert!(kill("INT", run.child.id()) && !run.child.wait()?.success());
    let [old, new] = agrees_with_file(&run, "failed.json");
    for campaign in [&old, &new] {
        let (finding, shrunk) = (&campaign["findings"][0], &campaign["findings"][0]["shrunk"]);
        assert!(campaign["event"] == "stopped" && campaign["guided"] == false, "{campaign:#}");
        let counts = [&finding["count"], &campaign["failed"], &campaign["rounds"]].map(Value::as_u64);
        assert!(counts[0] >= Some(1) && counts.is_sorted(), "{campaign:#}");
        assert!(finding["round"] == 1 && finding["seed"] == 7, "{campaign:#}");
        assert!(finding["after"].as_f64() <= campaign["exec_time"].as_f64(), "{campaign:#}");
        assert!(shrunk["failed"] == shrunk["runs"], "{campaign:#}");
        assert!(shrunk["schedule"].as_str().unwrap().starts_with("peer schedule "), "{campaign:#}");
    }
    let bundle = run.files("campaign.json")[0].with_file_name(new["findings"][0]["bundle"].as_str().unwrap());
    assert_eq!(json(bundle.join("summary.json"))["name"], INPUT);
    assert!(bundle.join("shrunk.txt").is_file());
    Ok(())
}
