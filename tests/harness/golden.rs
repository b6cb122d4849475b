//! Compares the output of suites with the files in `golden/`.

use std::path::{Path, PathBuf};
use std::process::Command;

use support::dumps::{self, location_in};
use support::{Folder, Ran, root, run};

/// The heading of the trace in a golden file.
pub(crate) const TRACE: &str = "== what happened";

/// The beginning of a source location in a suite.
pub(crate) const SUITES: &str = "tests/suites/";

/// Runs a suite. Returns its output and its trace.
pub(crate) fn traced(command: &mut Command) -> (Ran, String) {
    let folder = Folder::new();
    let trace = folder.path("trace");
    std::fs::write(&trace, "").unwrap();
    // Gives the suite a budget of its own: a test that waits for the slots of other runs says so in
    // the output.
    let ran = run(command
        .env("TRACE", &trace)
        .env("XDG_RUNTIME_DIR", folder.path("")));
    (ran, dumps::text(trace))
}

/// Replaces each source location in a suite by the name of its file and its code, so that it does
/// not change when lines move.
pub(crate) fn with_source(text: &str) -> String {
    let mut parts = text.split(SUITES);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + &cite(part).unwrap_or_else(|| format!("{SUITES}{part}"))
    })
}

/// Turns `groups/a.rs:7:4` at the start of `text` into `groups/a.rs<Ok(^met?)>`, where `^` marks
/// the column. If earlier lines of the file have the same code, a number follows: `#2` is the
/// second such line.
fn cite(text: &str) -> Option<String> {
    let (file, rest) = text.split_once(':')?;
    let (line, rest) = rest.split_once(':')?;
    let (column, rest) = rest.split_at(
        rest.find(|c: char| !c.is_ascii_digit())
            .unwrap_or(rest.len()),
    );
    let (line, column) = (line.parse::<usize>().ok()?, column.parse::<usize>().ok()?);
    let source = std::fs::read_to_string(root().join(SUITES).join(file)).ok()?;
    let code = source.lines().nth(line.checked_sub(1)?)?;
    let (before, after) = code.split_at_checked(column.checked_sub(1)?)?;
    let equal = source
        .lines()
        .take(line)
        .filter(|other| other.trim() == code.trim())
        .count();
    let number = if equal > 1 {
        format!("#{equal}")
    } else {
        String::new()
    };
    Some(format!(
        "{file}<{}^{after}>{number}{rest}",
        before.trim_start()
    ))
}

/// Removes the frames of backtraces, which depend on the build.
pub(crate) fn without_frames(text: &str) -> String {
    let mut is_frame = false;
    let lines = text.split_inclusive('\n').filter(|line| {
        let line = line.trim_start();
        let is_numbered = line
            .split_once(": ")
            .is_some_and(|(number, _)| number.parse::<u32>().is_ok());
        is_frame = is_numbered || is_frame && line.starts_with("at ");
        !is_frame
    });
    lines.collect()
}

/// Removes the path of the executable from the command that reruns a test.
pub(crate) fn without_runner(command: &str) -> String {
    format!(".. {}", &command[command.find(" --").unwrap() + 1..])
}

/// Replaces the number between `before` and `after`, as in `finished in 1.23s`.
pub(crate) fn without_number(line: &str, before: &str, after: &str) -> String {
    let Some((head, rest)) = line.split_once(before) else {
        return line.to_owned();
    };
    let Some((_, tail)) = rest.split_once(after) else {
        return line.to_owned();
    };
    format!(
        "{head}{before}N{after}{}",
        without_number(tail, before, after)
    )
}

/// Replaces the host and the numbers in names of nodes, as in `suite_groups-ends-hangs-3-4711`.
pub(crate) fn without_names(text: &str) -> String {
    let text = text.replace(
        &format!("@{}", rustix::system::uname().nodename().to_string_lossy()),
        "@HOST",
    );
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut out = String::new();
    let mut rest = &*text;
    while let Some(at) = ["suite_groups-", "suite_whole-"]
        .iter()
        .filter_map(|suite| rest.find(suite))
        .min()
    {
        let (head, name) = rest.split_at(at);
        let (name, tail) = name.split_at(name.find(|c| !is_of_name(c)).unwrap_or(name.len()));
        let mut parts: Vec<&str> = name.split('-').collect();
        while parts.len() > 1
            && parts
                .last()
                .is_some_and(|part| *part == "N" || part.parse::<u64>().is_ok())
        {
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
    assert_equal(
        text.split('\n').collect(),
        expected.split('\n').collect(),
        golden,
        ran,
    );
}

/// Compares the facts of concurrent tests: results and lines of the trace come in any order.
#[track_caller]
pub(crate) fn assert_same_tests(text: &str, golden: &str, ran: &Ran) {
    assert_equal(
        entries(text),
        entries(&dumps::text(path(golden))),
        golden,
        ran,
    );
}

#[track_caller]
fn assert_equal(found: Vec<&str>, expected: Vec<&str>, golden: &str, ran: &Ran) {
    let equal = found
        .iter()
        .zip(&expected)
        .take_while(|(found, expected)| found == expected)
        .count();
    assert_eq!(
        found.get(equal),
        expected.get(equal),
        "the first difference from {golden}.out, in:\n{}",
        ran.text()
    );
}

/// Splits a text before each line that is not indented, and sorts the parts.
fn entries(text: &str) -> Vec<&str> {
    let ends = text
        .match_indices('\n')
        .map(|(at, _)| at + 1)
        .filter(|end| !text[*end..].starts_with(' '));
    let mut start = 0;
    let mut entries: Vec<&str> = ends
        .map(|end| &text[std::mem::replace(&mut start, end)..end])
        .collect();
    entries.sort_unstable();
    entries
}

#[test]
fn a_line_below_another_test_is_not_the_same() {
    assert_ne!(
        entries("a\n  no quorum\nb\n"),
        entries("a\nb\n  no quorum\n")
    );
    assert_eq!(
        entries("a\n  no quorum\nb\n"),
        entries("b\na\n  no quorum\n")
    );
}

#[test]
fn another_line_or_column_is_not_the_same() {
    let cited = |module, column| {
        with_source(&format!(
            "{}{column}",
            location_in("groups/abandoned.rs", &[module, "park()"])
        ))
    };
    assert_eq!(cited("mod by_an_init", 9), "groups/abandoned.rs<^park()>");
    assert_eq!(cited("mod by_an_init", 13), "groups/abandoned.rs<park^()>");
    assert_eq!(cited("mod by_an_end", 9), "groups/abandoned.rs<^park()>#2");
}
