//! Quotes the source code of a location on the terminal.
//!
//! The quote is the line of the location. If rustfmt has wrapped the call on that line, the quote
//! has the whole call, and `>` marks the line of the location:
//!
//! ```text
//! at a.rs:9
//! >  9 | node.call(f)
//!   10 |     .await?;
//! ```

use std::ops::RangeInclusive;

use peer_base::diag::location::Location;

use super::shortened;
use crate::facts::files::SourceExcerpt;
use crate::foreign::backtraces::indentation;

/// Adds the code at `location` below the first line of `text` that names it. Returns `None` if no
/// line names the location, or if `sources` lacks its code.
pub(super) fn insert_code(
    text: &str,
    location: &Location,
    sources: &[SourceExcerpt],
) -> Option<String> {
    let excerpt = sources
        .iter()
        .find(|excerpt| excerpt.location == *location)?;
    let location = location.to_string();
    let mut lines: Vec<&str> = text.lines().collect();
    let mention = lines.iter().position(|line| line.contains(&location))?;
    let code = format_code(excerpt, indentation(lines[mention]))?;

    // The indented message of a failure must stay directly below the colon that announces it.
    let mut position = mention + 1;
    if lines[mention].ends_with(':') {
        position += lines[position..]
            .iter()
            .take_while(|line| line.starts_with("  "))
            .count();
    }
    lines.insert(position, &code);
    Some(lines.join("\n"))
}

/// Formats the code at the location of an excerpt, with line numbers.
fn format_code(excerpt: &SourceExcerpt, indent: usize) -> Option<String> {
    let lines: Vec<&str> = excerpt.text.lines().collect();
    let located = (excerpt.location.line as usize).checked_sub(excerpt.first_line)?;
    let shown = wrapped_call(&lines, located)?;
    let is_wrapped = shown.start() < shown.end();
    let common_indentation = shown.clone().map(|index| indentation(lines[index])).min()?;
    let digits = (excerpt.first_line + shown.end()).to_string().len();

    let mut numbered_lines = Vec::new();
    for index in shown {
        let is_marked = is_wrapped && index == located;
        let mark = if is_marked { '>' } else { ' ' };
        let number = excerpt.first_line + index;
        let nesting = " ".repeat(indentation(lines[index]) - common_indentation);
        let code = shortened::shorten_line(lines[index].trim(), shortened::MAX_LINE_BYTES);
        numbered_lines.push(format!(
            "{:indent$}{mark} {number:digits$} | {nesting}{code}",
            ""
        ));
    }
    Some(numbered_lines.join("\n"))
}

/// Returns the indices of the lines of the call at the index `located`, as far as `lines` has them.
///
/// When rustfmt wraps a call, the line of its location may hold only `client`, `.await` or
/// `assert!(`. The indentation shows which other lines belong to it.
fn wrapped_call(lines: &[&str], located: usize) -> Option<RangeInclusive<usize>> {
    let code = lines.get(located)?;
    let continues_call = |line: &str| {
        let is_sibling = indentation(line) == indentation(code);
        indentation(line) > indentation(code)
            || (is_sibling && line.trim_start().starts_with(['.', ')', ']', '}']))
    };

    let mut first = located;
    if is_chain_link(code) {
        let is_comment = |line: &str| line.trim_start().starts_with("//");
        while first > 0 && (continues_call(lines[first]) || is_comment(lines[first])) {
            first -= 1;
        }
    }

    let later = &lines[located + 1..];
    let has_open_bracket = code.matches(['(', '[']).count() > code.matches([')', ']']).count();
    let mut last = located;
    if has_open_bracket || later.first().is_some_and(|line| is_chain_link(line)) {
        last += later.iter().take_while(|line| continues_call(line)).count();
    }
    Some(first..=last)
}

/// Whether the line continues a method chain.
fn is_chain_link(line: &str) -> bool {
    let code = line.trim_start();
    code.starts_with('.') && !code.starts_with("..")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(code: &str, located: usize, shown: RangeInclusive<usize>) {
        let lines: Vec<&str> = code.lines().collect();
        assert_eq!(wrapped_call(&lines, located), Some(shown), "{code}");
    }

    #[test]
    fn other_statements_and_blocks_are_left_out() {
        check("a();\nb();\nc();", 1, 1..=1);
        check("if a() {\n  b();\n}", 0, 0..=0);
        check("if a() {\n  b();\n}", 2, 2..=2);
        check("{\n  b(\"(\");\n}", 1, 1..=1);
        check("A {\n  b: b(),\n  ..c()\n}", 1, 1..=1);
    }

    #[test]
    fn a_chain_is_shown_from_any_of_its_links() {
        for located in 1..=4 {
            check(
                "a();\nnode\n  .b()\n  .await\n  .c()?;\nd();",
                located,
                1..=4,
            );
        }
        for located in [1, 4] {
            check("a();\nwait(|| {\n  b()\n})\n.await?;\nc();", located, 1..=4);
        }
        check("a();\nnode\n  // Why.\n  .b();", 3, 1..=3);
    }

    #[test]
    fn wrapped_arguments_are_shown() {
        check("assert!(\n  a,\n  b\n);\nc();", 0, 0..=3);
        check("memcpy(a,\n       b, 1);\nc();", 0, 0..=1);
    }

    #[test]
    fn a_long_call_ends_with_the_excerpt() {
        check("  b,\n)\n.await;", 2, 0..=2);
        check("assert!(\n  a,", 0, 0..=1);
        assert_eq!(wrapped_call(&["a();"], 1), None);
    }

    #[test]
    fn the_lines_keep_their_nesting_and_the_location_is_marked() {
        let location = Location::parse("a.rs:9").unwrap();
        let excerpt = SourceExcerpt {
            location: location.clone(),
            first_line: 8,
            text: "    a();\n    node.call(f)\n        .await?;\n    b();".to_owned(),
        };
        assert_eq!(
            insert_code("at a.rs:9", &location, &[excerpt]).unwrap(),
            "at a.rs:9\n>  9 | node.call(f)\n  10 |     .await?;"
        );
    }
}
