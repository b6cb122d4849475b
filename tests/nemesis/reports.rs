//! What a failed run leaves, and how it is repeated, replayed and shrunk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use peer::history::{History, KeyValue};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::outcomes::{failed_summary, faults_in};
use support::{DEADLINE, Folder, Ran, driven, run, says};

use crate::faults::{playing, server};
use crate::histories::explanation;

/// Outside a campaign, no file says how often a shrunk schedule has failed.
pub(crate) const ALWAYS_FAILED: &str = "which failed 10 of 10 runs";

#[remote]
fn append(key: String, value: String) -> peer::Result<String> {
    static DATA: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let mut data = DATA.lock().map_err(|error| error.to_string())?;
    let stored = data.entry(key).or_default();
    stored.push_str(&value);
    Ok(stored.clone())
}

/// Only a kill of all nodes loses data.
#[peer_test(nodes = 2)]
#[ignore = "other tests run it"]
async fn forgetful(nodes: Nodes) -> peer::Result {
    let history = History::<KeyValue>::new()
        .timeout(DEADLINE)
        .interval(Duration::from_millis(1));
    let send = async |value: &str| {
        nodes[0]
            .call(append, ("x".to_owned(), value.to_owned()))
            .await
    };
    history
        .client(1)
        .append("x", "<b>", async { send("<b>").await.map(drop) })
        .await;
    let workload = history.clients(1, async |client| drop(client.get("x", send("")).await));
    let brief = Duration::from_millis(5)..Duration::from_millis(10);
    Nemesis::new(&nodes)
        .role("spare", || async { nodes.last() })
        .faults([
            Fault::pause(),
            Fault::kill().of("spare"),
            Fault::kill().of_all(),
        ])
        .lasting(brief.clone())
        .gaps(brief)
        .run(Duration::from_millis(100), workload)
        .await?;
    history.check().await
}

struct Failed {
    ran: Ran,
    bundle: PathBuf,
    summary: serde_json::Value,
    _folder: Folder,
}

fn fail(variables: &[(&str, &str)]) -> Failed {
    let folder = Folder::new();
    let ran = run(dumping(driven!("forgetful"), &folder).envs(variables.iter().copied())).failed();
    let [(bundle, summary)] = bundles(&folder);
    Failed {
        ran,
        bundle,
        summary,
        _folder: folder,
    }
}

impl Failed {
    /// The value that the report gives a variable.
    fn suggests(&self, variable: &str) -> &str {
        let (_, rest) = self
            .ran
            .stdout
            .split_once(&format!("{variable}="))
            .expect(&self.ran.stdout);
        rest.split(' ').next().unwrap_or_default()
    }
}

#[peer_test(weight = 2)]
async fn the_seed_and_the_file_repeat_the_schedule() -> peer::Result {
    let first = fail(&[]);
    first.ran.says(&["--ignored --exact reports::forgetful"]);
    says(&first.summary["location"], &["tests/nemesis/reports.rs:"]);
    let loaded = History::<KeyValue>::load(first.bundle.join("history.bin"))?;
    let report = first
        .ran
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    explanation(&loaded)
        .iter()
        .for_each(|line| says(&report, &[line]));
    first.ran.says(&[&format!(
        "played.txt PEER_SEED={} ",
        first.suggests("PEER_SEED")
    )]);
    says(
        text(first.bundle.join("history.txt")),
        &["client 1  \"x\"  append \"<b>\""],
    );
    let [drawn, played] = ["schedule.txt", "played.txt"].map(|file| first.bundle.join(file));
    for (variable, value, expected) in [
        ("PEER_SEED", first.suggests("PEER_SEED"), &drawn),
        ("PEER_NEMESIS", drawn.to_str().unwrap(), &drawn),
        ("PEER_NEMESIS", first.suggests("PEER_NEMESIS"), &played),
        ("PEER_NEMESIS", first.bundle.to_str().unwrap(), &drawn),
    ] {
        let again = fail(&[(variable, value)]);
        assert_eq!(
            text(again.bundle.join("schedule.txt")),
            text(expected),
            "{variable}={value}"
        );
    }
    Ok(())
}

#[peer_test(weight = 2)]
async fn shrinking_leaves_the_fault_that_matters() {
    let failed = fail(&[("PEER_SHRINK", "10m")]);
    let report = failed.ran.text();
    says(
        report
            .lines()
            .rfind(|line| line.contains(", try "))
            .expect(&report),
        &["0 faults, try 3 of 3: passed"],
    );
    says(
        &report,
        &[
            &format!("shrunk to 1 fault, {ALWAYS_FAILED}\n    kill all for"),
            "1 failed",
        ],
    );
    says(&failed.summary["rerun"], &["PEER_NEMESIS=", "/shrunk.txt"]);
    let replayed = fail(&[("PEER_NEMESIS", failed.suggests("PEER_NEMESIS"))]);
    replayed.ran.says(&["injected 1 of 1 fault"]);
    assert_eq!(
        replayed.summary["violation"].as_str().unwrap(),
        failed.summary["violation"]
    );
}

/// The third run fails in any case. The others need three kills.
#[peer_test]
#[ignore = "another test runs it"]
async fn rarely_fails() -> peer::Result {
    static RUNS: AtomicUsize = AtomicUsize::new(0);
    let nodes = [ct_peer!(server("echo >> boots")).await?];
    Nemesis::new(&nodes)
        .run(Duration::ZERO, std::future::pending())
        .await?;
    let kills = text(nodes[0].priv_dir()?.join("boots")).len() - 1;
    assert!(
        RUNS.fetch_add(1, Ordering::Relaxed) != 2 && kills < 3,
        "the data is lost"
    );
    Ok(())
}

#[peer_test]
async fn a_rare_failure_is_retried_and_then_repeated_until_it_is_reliable() -> peer::Result {
    let (folder, file) = (Folder::new(), priv_dir()?.join("played.txt"));
    std::fs::write(&file, "peer schedule 1\nkill 0 for 1ms\nend")?;
    let mut test = dumping(driven!("rarely_fails"), &folder);
    let ran = run(test.env("PEER_NEMESIS", &file).env("PEER_SHRINK", "10m")).failed();
    ran.says(&[&format!("1 fault, played 3 times, {ALWAYS_FAILED}")]);
    let [(bundle, _)] = bundles(&folder);
    let pasted = text(bundle.join("regression.txt"));
    std::fs::write(file, pasted.split('"').nth(1).unwrap())?;
    run(test.env("PEER_SHRINK", "off"))
        .failed()
        .says(&["the data is lost"]);
    Ok(())
}

#[remote]
fn panic_in_a_thread() {
    std::thread::spawn(|| panic!("the log has a gap"))
        .join()
        .unwrap_err();
}

/// A kill makes the node panic, which shows at another line in every second run. A pause alone
/// fails in another way.
#[peer_test(nodes = 1)]
#[ignore = "another test runs it"]
async fn one_cause_at_two_lines(nodes: Nodes) -> peer::Result {
    static RUNS: AtomicUsize = AtomicUsize::new(0);
    let (before, is_first) = (nodes[0].os_pid(), RUNS.fetch_add(1, Ordering::Relaxed) == 0);
    playing(&nodes, "kill 0 for 1ms\npause 0 for 1ms")
        .run(Duration::ZERO, std::future::pending())
        .await?;
    if nodes[0].os_pid() == before {
        return Err("nothing was restarted".into());
    }
    nodes[0].call(panic_in_a_thread, ()).await?;
    assert!(is_first, "the final read failed");
    Err("no operation succeeded".into())
}

#[peer_test(weight = 2)]
async fn shrinking_compares_first_causes_and_keeps_another_failure() {
    let folder = Folder::new();
    let ran =
        run(dumping(driven!("one_cause_at_two_lines"), &folder).env("PEER_SHRINK", "10m")).failed();
    ran.says(&["`kill 0 for 1ms`", ALWAYS_FAILED]);
    let [(other, summary), (bundle, _)] = bundles(&folder);
    assert_eq!(faults_in(bundle.join("shrunk.txt")), ["kill"]);
    says(&summary["cause"], &["nothing was restarted"]);
    let line = ran
        .stderr
        .lines()
        .find(|line| line.contains("the other failure: "))
        .expect(&ran.stderr);
    says(line, &["nothing was restarted", other.to_str().unwrap()]);
}

#[peer_test(strict)]
#[ignore = "another test runs it"]
async fn panics_after_an_error() -> peer::Result {
    let script = "echo ERROR lost a peer; read go; echo \"thread 'raft' panicked at \
                  src/log.rs:7:1:\"; echo a gap; echo note: run with";
    let nodes = [
        ct_peer!({ program: ("sh", ["-c", &format!("{script}; exec cat")]), input: Input::Fed })
            .await?,
    ];
    let workload = async { (nodes[0].input("\n")?, std::future::pending().await).1 };
    playing(&nodes, "wait 1h")
        .run(Duration::ZERO, workload)
        .await
}

#[peer_test]
async fn a_panic_that_ends_a_strict_run_is_its_cause() {
    let summary = failed_summary(&mut driven!("panics_after_an_error"));
    says(&summary["headline"], &["src/log.rs:7:1"]);
    assert_ne!(summary["first_cause"]["class"], "unknown", "{summary}");
}

#[peer_test(nodes = 1, repeat = 3)]
#[ignore = "another test runs it"]
async fn repeated(nodes: Nodes) -> peer::Result {
    let brief = Duration::from_millis(1)..Duration::from_millis(2);
    Nemesis::new(&nodes)
        .lasting(brief.clone())
        .gaps(brief)
        .run(Duration::ZERO, std::future::pending())
        .await
}

#[peer_test]
async fn each_round_that_passes_prints_its_own_seed() {
    let seeds = || {
        let ran = run(driven!("repeated")
            .env("PEER_SEED", "7")
            .args(["--format", "json"]))
        .passed();
        let lines = ran
            .stderr
            .lines()
            .filter_map(|line| line.split_once("the nemesis injected 2 faults; PEER_SEED="));
        let seeds: Vec<String> = lines.map(|(_, seed)| seed.to_owned()).collect();
        seeds.iter().for_each(|seed| {
            says(
                &ran.stdout,
                &[&format!(
                    "[\"the nemesis injected 2 faults; PEER_SEED={seed}\"]"
                )],
            )
        });
        seeds
    };
    let first = seeds();
    assert!(
        first.len() == 3 && first[0] == "7" && first[1] != "7" && first[1] != first[2],
        "{first:?}"
    );
    assert_eq!(seeds(), first);
}

#[peer_test(weight = 2)]
async fn damaged_files_and_invalid_variables_are_refused() -> peer::Result {
    std::fs::write(
        priv_dir()?.join("schedule.txt"),
        "peer schedule 1\n\nkill all for ever\nend\n",
    )?;
    let typed = [
        ("PWD", &*priv_dir()?.display().to_string()),
        ("PEER_NEMESIS", "."),
    ];
    fail(&typed)
        .ran
        .says(&["schedule.txt`, line 3, `kill all for ever`: a time is"]);
    fail(&[("PEER_NEMESIS", "missing.txt")])
        .ran
        .says(&["cannot read `missing.txt`"]);
    run(driven!("forgetful").env("PEER_CAMPAIGN", "all night"))
        .says(&["PEER_CAMPAIGN is `all night`"]);
    fail(&[("PEER_SHRINK", "soon")])
        .ran
        .says(&["PEER_SHRINK is `soon`"]);
    Ok(())
}
