//! Shortens the parts of a report that could fill a screen.
//!
//! The terminal may leave out only what a bundle has, so an attempt is shortened only if its bundle
//! was written. All other formats use the whole text.
//!
//! | part | on the terminal | in the whole report |
//! |---|---|---|
//! | the failure | the first 24 and the last 8 lines of its message | up to 64 KiB |
//! | source code | the line of the cause, or else that of the failure, with the other lines of a wrapped call | none; the page of the bundle has it |
//! | backtraces | four frames of the user's code | all frames |
//! | nodes | one line each for up to nine nodes, or one for all if they only run; after a failed start, as in the whole report | also their names, process ids and options, and the command line of a node that is down |
//! | output | the `digest` | all lines, also those after the failure |
//! | lasting faults | the last 5 | the last 30 |

use std::ops::RangeInclusive;

use peer_base::diag::location::Location;
use peer_base::util::truncate;

use crate::facts::files::Excerpt;
use crate::foreign::backtraces;

/// How many of its first and of its last lines a long message keeps.
const MESSAGE: [usize; 2] = [24, 8];
/// The maximum length of a line of output or of source code, in bytes.
const LONGEST: usize = 200;

/// Cuts the backtraces in a message to the user's frames, and leaves out the middle of a long
/// message.
pub(super) fn message(text: &str) -> String {
    let (text, [first, last]) = (backtraces::cut(text), MESSAGE);
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();
    match lines.len().saturating_sub(first + last) {
        0 | 1 => lines.join("\n"),
        count => {
            let note = format!("[{count} more lines are in the bundle]");
            [&lines[..first], &[&note], &lines[first + count..]]
                .concat()
                .join("\n")
        }
    }
}

/// Adds the code at `location` below the first line of `text` that names it.
pub(super) fn with_source(text: &str, location: &Location, sources: &[Excerpt]) -> Option<String> {
    let (excerpt, named) = (
        sources.iter().find(|it| it.location == *location)?,
        location.to_string(),
    );
    let mut lines: Vec<&str> = text.lines().collect();
    let at = lines.iter().position(|line| line.contains(&named))?;
    let indent = backtraces::indentation(lines[at]);
    let code = numbered_code(excerpt, indent)?;
    // The message of a failure belongs to the colon before it.
    let message = lines[at + 1..]
        .iter()
        .take_while(|line| lines[at].ends_with(':') && line.starts_with("  "))
        .count();
    lines.insert(at + 1 + message, &code);
    Some(lines.join("\n"))
}

/// Formats the code at the location of an excerpt, with line numbers.
fn numbered_code(excerpt: &Excerpt, indent: usize) -> Option<String> {
    let lines: Vec<&str> = excerpt.text.lines().collect();
    let index = (excerpt.location.line as usize).checked_sub(excerpt.first_line)?;
    let shown = wrapped_call(&lines, index)?;
    let depth = |index: usize| backtraces::indentation(lines[index]);
    let least_depth = shown.clone().map(depth).min()?;
    let digits = (excerpt.first_line + shown.end()).to_string().len();

    let numbered = shown.map(|index| {
        let number = excerpt.first_line + index;
        let nesting = " ".repeat(depth(index) - least_depth);
        let code = line(lines[index].trim());
        format!("{:indent$}  {number:digits$} | {nesting}{code}", "")
    });
    Some(numbered.collect::<Vec<_>>().join("\n"))
}

/// Returns the lines that a reader needs to understand the line at `index`.
///
/// When rustfmt wraps a call, the line of its location may hold only `.await` or `assert!(`. So the
/// range begins where a method chain begins, and ends after the arguments.
fn wrapped_call(lines: &[&str], index: usize) -> Option<RangeInclusive<usize>> {
    let code = lines.get(index)?.trim();
    let depth = backtraces::indentation(lines[index]);
    let is_nested = |line: &str| backtraces::indentation(line) > depth;
    let continues = |line: &str| line.trim_start().starts_with(['.', ')', ']', '}']);

    let mut first = index;
    if code.starts_with(['.', ')']) {
        while first > 0 && (continues(lines[first]) || is_nested(lines[first])) {
            first -= 1;
        }
    }

    let mut last = index;
    if code.ends_with('(') {
        last += 1;
        while lines.get(last).is_some_and(|line| is_nested(line)) {
            last += 1;
        }
    }
    Some(first..=last.min(lines.len() - 1))
}

pub(super) fn line(text: &str) -> String {
    let start = truncate::start(text, LONGEST);
    if start.len() < text.len() {
        format!("{start} ..")
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_call_is_shown_with_its_receiver_and_its_arguments() {
        for (code, index, shown) in [
            ("a();\nb();\nc();", 1, Some(1..=1)),
            ("if a {\n  b();\n}", 0, Some(0..=0)),
            ("if a {\n  b();\n}", 2, Some(2..=2)),
            ("a();\nnode\n  .call(f)\n  .await\n  .ok();", 3, Some(1..=3)),
            ("a();\nwait(|| {\n  b()\n})\n.await?;", 4, Some(1..=4)),
            ("assert!(\n  a,\n  b\n);\nc();", 0, Some(0..=3)),
            (
                "a();\nnode\n  .call(\n    f,\n  )\n  .await;",
                2,
                Some(1..=4),
            ),
            // The call is longer than the excerpt.
            ("  b,\n)\n.await;", 2, Some(0..=2)),
            ("assert!(\n  a,", 0, Some(0..=1)),
            ("a();", 1, None),
        ] {
            let lines: Vec<&str> = code.lines().collect();
            assert_eq!(wrapped_call(&lines, index), shown, "{code}");
        }
    }

    #[test]
    fn the_lines_of_a_call_keep_their_nesting() {
        let location = Location {
            file: "a.rs".into(),
            line: 10,
            column: Some(9),
        };
        let excerpt = Excerpt {
            location: location.clone(),
            first_line: 8,
            text: "    a();\n    node.call(f)\n        .await?;\n    b();".to_owned(),
        };
        assert_eq!(
            with_source(&format!("at {location}"), &location, &[excerpt]).unwrap(),
            format!("at {location}\n   9 | node.call(f)\n  10 |     .await?;")
        );
    }

    #[test]
    fn a_long_message_keeps_both_ends() {
        let text = message(
            &(1..=100)
                .map(|number| format!("{number}\n"))
                .collect::<String>(),
        );
        assert!(
            text.contains("\n24\n[68 more lines are in the bundle]\n93\n") && text.ends_with("100"),
            "{text}"
        );
    }
}
