//! Compares the output of suites with the files in `golden/`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use support::{Folder, Ran, run};

/// Runs a suite. Returns its output and its trace, without what differs from run to run.
pub(crate) fn outcome(command: &mut Command) -> (Ran, String) {
    let folder = Folder::new();
    let trace = folder.path("trace");
    std::fs::write(&trace, "").unwrap();
    // Gives the suite a budget of its own: a test that waits for the slots of other runs says so in the output.
    let ran = run(command.env("TRACE", &trace).env("XDG_RUNTIME_DIR", folder.path("")));
    let text = format!("{}== what happened\n{}", ran.stdout, std::fs::read_to_string(&trace).unwrap());
    (ran, plain(&text))
}

/// Removes what differs from run to run: times, process ids, and the names of nodes and of this machine.
pub(crate) fn plain(text: &str) -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let mut lines = Vec::new();
    let mut in_backtrace = false;
    for line in text.lines() {
        in_backtrace &= !line.is_empty() && !line.starts_with("  then ") && !line.starts_with("  rank");
        // The place of this mark among the lines of the nodes depends on timing. `lanes.rs` checks it.
        if in_backtrace || line.contains("---- the failure ----") {
            continue;
        }
        in_backtrace = line.ends_with("remote backtrace:");
        let mut line = line.replace(&format!("@{host}"), "@HOST");
        for (before, after) in [
            ("finished in ", "s"),
            ("measured; ", " filtered out"),
            ("(os pid ", ")"),
            ("leaked process ", " "),
            ("ended since (os pid ", ")"),
            ("`, for ", "s"),
            ("`, ", "s ago"),
            ("time=\"", "\""),
            ("` logged at ", "s"),
            ("`kill` at ", "s"),
        ] {
            line = without_number(&line, before, after);
        }
        if let Some((before, _)) = line.split_once("command line: ") {
            line = format!("{before}command line: ..");
        }
        if let Some((before, command)) = line.split_once("rerun: ") {
            line = format!("{before}rerun: {}", without_runner(command));
        }
        lines.push(without_names(&without_time(&line)));
    }
    lines.join("\n") + "\n"
}

/// Removes the path of the executable from the command that reruns a test.
pub(crate) fn without_runner(command: &str) -> String {
    format!(".. {}", &command[command.find(" --").unwrap() + 1..])
}

/// Removes the time from a line of a timeline.
fn without_time(line: &str) -> String {
    if let Some((time, rest)) = line.split_once("s later, ")
        && time.parse::<f64>().is_ok()
    {
        return format!("N.NNNs later, {rest}");
    }
    let text = line.trim_start();
    let is_time = |word: &str| word.strip_suffix('s').is_some_and(|seconds| seconds.parse::<f64>().is_ok());
    match text.split_once(' ') {
        Some((time, rest)) if text.len() < line.len() && is_time(time) => format!("   N.NNNs {rest}"),
        _ => line.to_owned(),
    }
}

/// Replaces the number between `before` and `after`, as in `finished in 1.23s`.
fn without_number(line: &str, before: &str, after: &str) -> String {
    let Some((head, rest)) = line.split_once(before) else { return line.to_owned() };
    let Some((_, tail)) = rest.split_once(after) else { return line.to_owned() };
    format!("{head}{before}N{after}{}", without_number(tail, before, after))
}

/// Replaces the numbers in names of nodes, as in `suite_groups-ends-hangs-3-4711`.
fn without_names(line: &str) -> String {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut out = String::new();
    let mut rest = line;
    while let Some(at) = ["suite_groups-", "suite_whole-"].iter().filter_map(|suite| rest.find(suite)).min() {
        let (head, name) = rest.split_at(at);
        let (name, tail) = name.split_at(name.find(|c| !is_of_name(c)).unwrap_or(name.len()));
        let mut parts: Vec<&str> = name.split('-').collect();
        while parts.len() > 1 && parts.last().is_some_and(|part| part.parse::<u64>().is_ok()) {
            parts.pop();
        }
        out.push_str(head);
        out.push_str(&parts.join("-"));
        out.push_str("-N-N");
        rest = tail;
    }
    out + rest
}

fn path(golden: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/harness/golden/{golden}.out"))
}

/// Compares `text` with a golden file. With `UPDATE_GOLDEN` it writes the file first.
#[track_caller]
pub(crate) fn assert_same(text: &str, golden: &str, ran: &Ran) {
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(path(golden), text).unwrap();
    }
    let expected = std::fs::read_to_string(path(golden)).unwrap_or_default();
    assert_eq!(text, expected, "{}", ran.text());
}

/// Compares the output of concurrent tests: their lines come in any order, but each must belong to the same test.
#[track_caller]
pub(crate) fn assert_same_tests(text: &str, golden: &str, ran: &Ran) {
    let expected = std::fs::read_to_string(path(golden)).unwrap_or_default();
    assert_eq!(sections(text), sections(&expected), "{}", ran.text());
}

/// Returns the sorted lines below each heading. `---- a::test ----` begins the lines of one test.
fn sections(text: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut sections: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut heading = "";
    for line in text.lines() {
        // Headings are not indented.
        if line.starts_with("---- ") || line.starts_with("== ") || line.ends_with(':') && !line.starts_with(' ') {
            heading = line;
        } else if !line.is_empty() {
            sections.entry(heading).or_default().push(line);
        }
    }
    sections.values_mut().for_each(|lines| lines.sort_unstable());
    sections
}

#[test]
fn a_line_below_another_test_is_not_the_same() {
    let (one, other) = ("---- a ----\nno quorum\n---- b ----\n", "---- a ----\n---- b ----\nno quorum\n");
    assert_ne!(sections(one), sections(other));
    assert_eq!(sections(one), sections("---- b ----\n---- a ----\nno quorum\n"));
}
