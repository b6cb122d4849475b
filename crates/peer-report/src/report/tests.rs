use peer_base::diag::history_evidence::{OperationSpan, OperationSpanKind};
use peer_base::diag::node_id::NodeId;

use super::*;
use crate::bundle_texts;
use crate::cause::evidence::{Panic, PanicRole, Symptom};
use crate::cause::first_cause::CauseClass;
use crate::cause::node_facts::FailureContext;
use crate::cause::samples;
use crate::facts::line::LineKind;
use crate::facts::node_status::NodeStatus;
use crate::facts::place::Place;
use crate::facts::revision::Revision;
use crate::facts::run::RunFacts;
use crate::json::result_json;
use crate::render::palette::Palette;
use crate::render::result::RenderedReport;

fn location(line: u32) -> Location {
    Location {
        file: "src/kv.rs".to_owned(),
        line,
        column: Some(5),
    }
}

fn line(node: &str, text: &str) -> Line {
    Line {
        at: Duration::ZERO,
        node: node.to_owned(),
        text: text.to_owned(),
        is_shown: false,
        kind: LineKind::Output,
    }
}

/// A plain test that failed a second after its node `a` had panicked.
fn failed() -> Report {
    let panic = Panic {
        node: NodeId::named("a"),
        location: location(7),
        raised_at: None,
        lacks_backtrace: false,
        message: "no leader".to_owned(),
        time_before_failure: Duration::from_secs(1),
        status: None,
        role: PanicRole::Original,
        later_replies: 0,
    };
    let attempt = Attempt {
        problem: Some(Problem::error("refused at tests/it.rs:3:9")),
        evidence: Some(Evidence {
            panics: vec![panic],
            ..Evidence::default()
        }),
        output: vec![
            line("a", "thread 'main' panicked at src/kv.rs:7:5:"),
            line("a", "thread 'b' panicked at src/kv.rs:8:5:"),
        ],
        ..Attempt::default()
    };
    Report {
        name: "elects".to_owned(),
        unit: ReportUnit::PlainTest,
        verdict: TestVerdict::Failed,
        attempts: vec![attempt],
        attempt: 1,
        round: 1,
        rounds: 1,
        hooks: Vec::new(),
        rerun: None,
    }
}

#[test]
fn every_format_is_made_from_the_report_alone() {
    let report = failed();
    let cause = "`a` panicked at src/kv.rs:7:5: no leader";
    let result = RenderedReport::full(&report);
    assert_eq!(
        result.headline,
        format!("{cause}; 1.000s later, test `elects` failed: refused at tests/it.rs:3:9")
    );
    assert!(result_json::result_json(&result).to_line().contains(cause));
    let run = RunFacts {
        executable: "it".to_owned(),
        ..RunFacts::default()
    };
    let texts = bundle_texts::render_files(&report, &run);
    let names: Vec<_> = texts
        .iter()
        .filter(|(_, text)| text.contains(cause))
        .map(|(name, _)| name)
        .collect();
    assert_eq!(
        names,
        ["report.txt", "summary.json", "timeline.jsonl", "index.html"]
    );
    let kind = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["kind"].clone();
    assert_eq!(
        texts[2].1.lines().map(kind).collect::<Vec<_>>(),
        ["panic", "output", "failure"]
    );
}

/// Returns the page of a bundle without the elements that only its script reads or runs.
fn page_without_scripts(report: &Report, run: &RunFacts) -> String {
    let (_, page) = bundle_texts::render_files(report, run).pop().unwrap();
    assert_eq!(page.matches("</script>").count(), 3);
    page.split_once("<script").unwrap().0.to_owned()
}

#[test]
fn a_page_has_the_cause_the_source_and_the_links_as_plain_html() {
    let markup = "</script><i>{script}";
    let mut report = failed();
    report.name = markup.to_owned();
    report.rerun = Some(markup.to_owned());
    let attempt = &mut report.attempts[0];
    attempt.comments.push(markup.to_owned());
    attempt.bundle.attachments.push("a:b #\"<i>".to_owned());
    attempt.bundle.sources.push(SourceExcerpt {
        location: location(7),
        first_line: 6,
        text: format!("before\nbug({markup})\nconnect(postgres://me:hunter2x@db)"),
    });

    let page = page_without_scripts(&report, &RunFacts::default());
    assert!(page.contains("panicked at src/kv.rs:7:5: no leader"));
    assert!(page.contains("7    </span>bug(&lt;/script>&lt;i>{script})</mark>"));
    assert!(page.contains("href=\"a%3Ab%20%23%22%3Ci%3E\""));
    assert!(
        !page.contains("<i>") && !page.contains("hunter2x"),
        "{page}"
    );
}

#[test]
fn the_texts_of_a_bundle_name_the_commit_and_the_toolchain() {
    let run = RunFacts {
        revision: Some(Revision {
            commit: "0a1b2c".to_owned(),
            has_changes: Some(true),
        }),
        toolchain: Some("rustc 1.100.0"),
        ..RunFacts::default()
    };
    let texts = bundle_texts::render_files(&failed(), &run);
    for text in [&texts[0].1, &page_without_scripts(&failed(), &run)] {
        assert!(text.contains("0a1b2c with uncommitted changes") && text.contains("rustc 1.100.0"));
    }

    let summary: serde_json::Value = serde_json::from_str(&texts[1].1).unwrap();
    assert_eq!(summary["commit"], "0a1b2c");
    assert_eq!(summary["uncommitted_changes"], true);
    assert_eq!(summary["toolchain"], "rustc 1.100.0");
}

#[test]
fn a_report_is_serializable_with_typed_locations() {
    let value = serde_json::to_value(failed()).unwrap();
    assert_eq!(
        value["attempts"][0]["evidence"]["panics"][0]["location"]["line"],
        7
    );
}

#[test]
fn the_locations_of_the_cause_come_first() {
    let locations: Vec<_> = failed()
        .locations()
        .iter()
        .map(Location::to_string)
        .collect();
    assert_eq!(locations, ["src/kv.rs:7:5", "tests/it.rs:3:9"]);
}

#[test]
fn an_invalid_history_is_not_explained_by_a_wait() {
    let symptom = Symptom {
        has_timed_out: true,
        ..Symptom::default()
    };
    let place = Place::from_reply("at src/kv.rs:7:5".to_owned());
    let mut attempt = Attempt {
        evidence: Some(Evidence {
            symptom,
            test_place: Some(place),
            ..Evidence::default()
        }),
        ..Attempt::default()
    };
    assert_eq!(
        attempt.diagnosis().cause.map(|cause| cause.class()),
        Some(CauseClass::Path)
    );

    let evidence = attempt.evidence.as_mut().unwrap();
    evidence.symptom.is_invalid_history = true;
    assert_eq!(attempt.diagnosis().cause, None);
}

#[test]
fn only_a_backtrace_that_the_message_repeats_is_dropped() {
    let backtrace = [
        ("a", "of kv.rs:7:5:"),
        ("a", "  0: f"),
        ("b", "  at kv.rs:7:5"),
        ("a", "  at kv.rs:7:5"),
    ];
    let others = [
        ("a", "members:"),
        ("a", "  x"),
        ("a", "  y"),
        ("a", "of kv.rs:8:5:"),
        ("a", "  at kv.rs:7:5"),
    ];
    let output = backtrace
        .iter()
        .chain(&others)
        .map(|(node, text)| line(node, text))
        .collect();
    let problem = Some(Problem::error(
        "panicked at kv.rs:7:5:\nmembers:\n  x\n  y\n0: f\n  at kv.rs:7:5",
    ));
    let mut attempt = Attempt {
        problem,
        output,
        ..Attempt::default()
    };
    attempt.drop_repeated_output();
    let kept: Vec<_> = attempt
        .output
        .iter()
        .map(|line| (&*line.node, &*line.text))
        .collect();
    assert_eq!(kept, [&backtrace[2..3], &others].concat());
}

#[test]
fn the_panic_in_a_forbidden_warning_is_a_reported_one() {
    let mut report = failed();
    let problem = Problem::Warned {
        is_about_pass: false,
        lines: Vec::new(),
        hint: String::new(),
        locations: vec![location(8)],
    };
    report.attempts[0] = Attempt {
        problem: Some(problem),
        evidence: None,
        ..report.attempts[0].clone()
    };
    assert_eq!(report.locations(), [location(8)]);
}

/// A plain test with this symptom that failed after 100 s. Its node `api` has logged these lines,
/// each at its second.
fn with_log(symptom: Symptom, lines: &[(u64, &str)]) -> Report {
    let output: Vec<Line> = lines
        .iter()
        .map(|(second, text)| Line {
            at: Duration::from_secs(*second),
            ..line("api", text)
        })
        .collect();
    let api = NodeStatus {
        ready_at: Duration::from_secs(1),
        ..NodeStatus::new(NodeId::named("api"))
    };

    let mut evidence = Evidence {
        symptom,
        ..Evidence::default()
    };
    evidence.add_facts(FailureContext {
        nodes: &[api],
        output: &output,
        failed_at: Duration::from_secs(100),
        ..FailureContext::default()
    });

    let mut report = failed();
    let attempt = &mut report.attempts[0];
    attempt.output = output;
    attempt.evidence = Some(evidence);
    attempt.bundle.page = Some("index.html".into());
    report
}

const FAILURE: &str = "test `elects` failed:\n  refused at tests/it.rs:3:9\n";
const HEADLINE: &str = "test `elects` failed: refused at tests/it.rs:3:9";

#[test]
fn without_a_proof_the_failure_leads_and_is_the_whole_headline() {
    let lines = [(0, "WARN no TLS"), (7, "ERROR no column"), (8, "ERROR 500")];
    let report = with_log(Symptom::default(), &lines);
    let result = RenderedReport::full(&report);

    let messages = "`api` logged at 7.000s: no column\n\
                    `api` logged at 8.000s: 500\n\
                    `api` warned at 0.000s, during the set-up: no TLS\n";
    assert_eq!(result.cause_text(), format!("{FAILURE}{messages}"));
    assert_eq!(result.headline, HEADLINE);
    assert_eq!(result.first_facts(), messages.trim_end());
}

#[test]
fn a_chain_of_waits_follows_the_failure() {
    let mut report = failed();
    report.attempts[0].evidence = Some(samples::time_out(samples::long_poll()));
    let result = RenderedReport::full(&report);

    let text = result.cause_text();
    let chain = text.strip_prefix(FAILURE).unwrap();
    assert!(chain.contains("waits for"), "{text}");
    assert_eq!(result.headline, HEADLINE);
}

#[test]
fn a_panic_needs_no_messages_and_a_failed_start_gets_all() {
    let has_message = |report: &Report| {
        RenderedReport::full(report)
            .cause_text()
            .contains("no column")
    };
    let explained = |failed_starts| Symptom {
        states_own_cause: true,
        failed_starts,
        ..Symptom::default()
    };
    let lines = [(7, "ERROR no column")];
    assert!(!has_message(&with_log(explained(Vec::new()), &lines)));

    let failed_start = explained(vec![NodeId::named("worker")]);
    assert!(has_message(&with_log(failed_start, &lines)));
}

#[test]
fn an_invalid_history_shows_the_time_before_its_wrong_reply() {
    let lines = [
        (5, "WARN early"),
        (35, "WARN rolled back"),
        (90, "WARN late"),
    ];
    let mut report = with_log(
        Symptom {
            is_invalid_history: true,
            ..Symptom::default()
        },
        &lines,
    );

    let attempt = &mut report.attempts[0];
    let time = Duration::from_secs;
    let row = |(kind, at)| OperationSpan {
        kind,
        begin: time(at),
        end: time(at),
        client: 0,
        label: None,
        text: String::new(),
        note: String::new(),
    };
    attempt.bundle.violation.rows = [(OperationSpanKind::Ok, 25), (OperationSpanKind::Wrong, 45)]
        .map(row)
        .into();
    let band = |at| BandSpan {
        text: format!("cut {at}"),
        nodes: Vec::new(),
        at: time(at),
        took: time(1),
        is_healed: true,
        clock_escapes: None,
    };
    attempt.bands = (10..100).step_by(10).map(band).collect();
    let text = RenderedReport::brief(&report).details.text(Palette::Plain);
    let parts = [
        "cut 10",
        "cut 20",
        "cut 40",
        "cut 50",
        "early",
        "rolled back",
        "late",
    ];
    assert_eq!(
        Vec::from_iter(parts.into_iter().filter(|part| text.contains(part))),
        ["cut 20", "cut 40", "rolled back"]
    );
}

#[test]
fn a_bundle_counts_all_lines_that_it_leaves_out_and_keeps_those_of_a_quiet_node() {
    let mut report = failed();
    report.attempts[0].output = vec![
        line("b", "quiet"),
        Line::gap(Duration::ZERO, "a", 700),
        line("a", "old"),
        line("a", &"x".repeat(4 << 20)),
        line("a", "new"),
    ];
    let texts = bundle_texts::render_files(
        &report,
        &RunFacts {
            executable: "it".to_owned(),
            ..RunFacts::default()
        },
    );
    for file in ["report.txt", "timeline.jsonl"] {
        let (_, text) = texts.iter().find(|(name, _)| name == file).unwrap();
        assert!(
            text.contains("(702 ") && text.contains("new") && text.contains("quiet"),
            "{text}"
        );
    }
}
