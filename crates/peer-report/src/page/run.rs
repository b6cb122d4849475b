//! The page of a run: a heading with totals, and a table row for each attempt.
//!
//! The file is also the only record of its rows, to which the processes of a run append, whatever
//! their release. So the attributes of a row are a stored format. A row that changes the number of
//! failed or flaky tests makes the page be arranged anew. Any other row is only appended, so that a
//! passing test does no work in proportion to its suite. A script counts those rows, and groups
//! equal causes.

use std::collections::HashMap;

use super::html::{STYLE, STYLESHEET_FILE};

/// The beginning of each row. Texts have no `<`, so this occurs nowhere else.
pub const ROW_START: &str = "<tr data-verdict=";

/// The result of a test, in the order of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TestResult {
    Failed,
    Flaky,
    Skipped,
    Passed,
}

impl TestResult {
    fn of_verdict(verdict: &str) -> Self {
        match verdict {
            "passed" => Self::Passed,
            "skipped" => Self::Skipped,
            "flaky" => Self::Flaky,
            _ => Self::Failed,
        }
    }
}

/// Whether a row with this verdict changes the totals that the page shows without scripts.
pub fn changes_run_totals(verdict: &str) -> bool {
    TestResult::of_verdict(verdict) <= TestResult::Flaky
}

/// A row, without its [`ROW_START`].
#[derive(Clone, Copy)]
struct Row<'a>(&'a str);

impl<'a> Row<'a> {
    /// The text from the first `start` to the next `end`. It is empty in a row that was cut short.
    fn between(self, start: &str, end: &str) -> &'a str {
        let rest = self.0.split_once(start).unwrap_or_default().1;
        rest.split_once(end).unwrap_or_default().0
    }

    fn result(self) -> TestResult {
        TestResult::of_verdict(self.between("\"", "\""))
    }

    fn is_retry(self) -> bool {
        self.between("data-retry=\"", "\"") == "true"
    }

    /// The time in RFC 3339, which sorts as text.
    fn ended(self) -> &'a str {
        self.between("data-ended=\"", "\"")
    }

    /// The executable and the name of the test.
    fn test(self) -> (&'a str, &'a str) {
        let link = self.between("<a", "</a>");
        let name = link.split_once('>').unwrap_or_default().1;
        (self.between("</pre><td>", "<td>"), name)
    }
}

/// The rows of one test, the oldest first. The last one decides.
struct TestRows<'a> {
    rows: Vec<Row<'a>>,
    result: TestResult,
}

/// Renders the page of the run that has `started` at this time, with the rows that are in `html`.
/// That may be an earlier page, followed by further rows.
pub fn render_run_page(started: &str, html: &str) -> String {
    let mut tests = group_into_tests(html);
    tests.sort_by_key(|test| test.result);
    let count = |result| tests.iter().filter(|test| test.result == result).count();

    let mut page = format!(
        include_str!("list.html"),
        stylesheet = STYLESHEET_FILE,
        style = STYLE,
        script = include_str!("list.js"),
        started = started,
        failed = render_badge(count(TestResult::Failed), "failed"),
        flaky = render_badge(count(TestResult::Flaky), "flaky"),
    );
    for row in tests.iter().flat_map(|test| &test.rows) {
        page.push_str(ROW_START);
        page.push_str(row.0);
    }
    page
}

fn group_into_tests(html: &str) -> Vec<TestRows<'_>> {
    let mut rows: Vec<Row<'_>> = html.split(ROW_START).skip(1).map(Row).collect();
    // The row of a killed process may be written after that of its retry.
    rows.sort_by_key(|row| row.ended());

    let mut tests: Vec<TestRows<'_>> = Vec::new();
    let mut newest_positions: HashMap<_, usize> = HashMap::new();
    for row in rows {
        let result = row.result();
        match newest_positions.get(&row.test()) {
            Some(&position) if row.is_retry() => {
                tests[position].rows.push(row);
                tests[position].result = result;
            }
            _ => {
                newest_positions.insert(row.test(), tests.len());
                let rows = vec![row];
                tests.push(TestRows { rows, result });
            }
        }
    }
    tests
}

fn render_badge(count: usize, result: &str) -> String {
    let class = if count == 0 { "dim" } else { result };
    format!("<b class=\"badge {class}\">{count} {result}</b>")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, verdict: &str, is_retry: bool, second: u32) -> String {
        format!(
            "{ROW_START}\"{verdict}\" data-retry=\"{is_retry}\" \
             data-ended=\"2026-01-01T00:00:0{second}.000Z\" data-cause=\"\"><td>{verdict}\
             <td><a href=\"{second}\">{name}</a> <small></small><pre>a\nb</pre><pre></pre>\
             <td>it<td>0.001 s\n"
        )
    }

    #[test]
    fn failures_come_first_and_the_last_attempt_decides() {
        let passed = row("a", "passed", false, 1);
        let [killed, flaky] = [row("b", "failed", false, 2), row("b", "flaky", true, 3)];
        let [first, second] = [row("c", "failed", false, 4), row("c", "timed_out", true, 5)];
        let next_round = row("c", "failed", false, 6);

        let written = [&passed, &flaky, &killed, &first, &second, &next_round];
        let page = render_run_page("now", &written.map(String::as_str).concat());
        assert!(page.contains(">2 failed<") && page.contains(">1 flaky<"));
        let arranged = [first, second, next_round, killed, flaky, passed];
        assert!(page.ends_with(&arranged.concat()));
        assert_eq!(render_run_page("now", &page), page);
    }

    #[test]
    fn a_row_that_was_cut_short_does_no_harm() {
        let page = render_run_page("now", &format!("{ROW_START}\"fai"));
        assert!(page.contains(">1 failed<"));
    }
}
