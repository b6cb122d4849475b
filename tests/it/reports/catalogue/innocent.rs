//! No report accuses a node that only looks suspicious.

use peer::prelude::*;
use support::Harness;

use super::check_all;
use super::summary::{MODULE, Summary, string};

/// A part of each line that a report has about the innocent node: what it has logged, its state,
/// and what the test has done to it.
fn expected_facts(subject: &str) -> Vec<String> {
    let node = "`nodes[1]`".to_owned();
    match subject {
        "logs_errors" => vec![
            "3 retries left".to_owned(),
            "the leader was killed".to_owned(),
        ],
        "halts" => vec![Reason::Exited(3).to_string()],
        "is_killed" => vec![Reason::Killed(9).to_string(), "`kill`".to_owned()],
        "is_stopped" => vec![Reason::Stopped.to_string(), node],
        "is_signalled" => vec![Reason::Killed(15).to_string(), node],
        "is_restarted" => vec!["`restart`".to_owned()],
        "is_paused" => vec!["`resume`".to_owned()],
        _ => Vec::new(),
    }
}

/// Lists what is wrong with the report of a subject.
fn find_mistakes(subject: &str, summary: &Summary) -> Vec<String> {
    let mut mistakes = Vec::new();
    let facts = expected_facts(subject);

    // A fault that has ended is no first cause.
    let fault_has_ended = matches!(subject, "is_restarted" | "is_paused");
    let has_first_cause = !facts.is_empty() && !fault_has_ended;
    if summary.class() != has_first_cause.then_some("unknown") {
        mistakes.push(format!("has the class {:?}", summary.class()));
    }

    // An accusation would add lines.
    let (own_failure, about_bystanders) = summary.split_failure();
    let mut lines: Vec<_> = string(&summary.first_cause()["text"]).lines().collect();
    lines.extend(about_bystanders.trim().lines());
    if lines.len() != facts.len() {
        mistakes.push(format!("has {} lines about nodes", lines.len()));
    }
    for line in &lines {
        if summary.first_node_in(line) != Some(1) {
            mistakes.push(format!("`{line}` is not about the innocent node"));
        }
    }
    for fact in &facts {
        if !lines.iter().any(|line| line.contains(fact)) {
            mistakes.push(format!("lacks `{fact}`"));
        }
    }

    if !summary.failure().contains("a row is missing") {
        mistakes.push("lacks the failure of the test".to_owned());
    }
    if summary.json["nodes"][1]["label"] != "nodes[1]" {
        mistakes.push("has another node in the place of `nodes[1]`".to_owned());
    }
    for text in [own_failure, &summary.json["comments"].to_string()] {
        if summary.first_node_in(text).is_some() {
            mistakes.push(format!("`{text}` names a node"));
        }
    }
    mistakes
}

#[peer_test]
fn no_report_accuses_an_innocent_node() {
    let prefix = format!("{MODULE}::innocent::");
    let subjects: Vec<_> = Harness::Libtest
        .subjects()
        .iter()
        .filter_map(|name| name.strip_prefix(&prefix))
        .collect();
    assert!(!subjects.is_empty());

    check_all(&subjects, |subject| {
        let summary = Summary::of_failing(&format!("innocent::{subject}"));
        let mistakes = find_mistakes(subject, &summary);
        (!mistakes.is_empty()).then(|| format!("{subject}: {mistakes:?} in:\n{}", summary.report()))
    });
}
