//! Guesses from a server's source code whether a variable was moved or dropped. Debug information
//! does not say so.
//!
//! The code is not parsed. Each mention of the variable is judged by the characters around it:
//!
//! ```text
//! *rows += 1;   f(&rows);   rows[0]   rows.size += 1;    kept
//! rows.commit();                                         called
//! drop(rows);   drop(rows.guard);   move || rows.len()   moved
//! ```
//!
//! A guess selects the holder that a chain of waits names. The guess that a variable was moved or
//! dropped can withdraw a deadlock, but never establishes one: see
//! [`Holding::Doubtful`](crate::traced::actor::Holding::Doubtful).

use std::ops::RangeInclusive;

/// What code does with a variable. The variants are ordered by how likely the variable is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VariableUse {
    Kept,
    /// A method is called on the variable, and may consume it by taking `self`.
    Called,
    /// The variable may be dropped, or passed to other code.
    Moved,
}

/// Returns how the given `lines` of `source` use the variable `name`. Line numbers start at 1.
pub(super) fn classify_use(source: &str, name: &str, lines: RangeInclusive<u64>) -> VariableUse {
    let code = join_lines(source, &lines);
    // Any mention after the start of a `move` closure or block may be a capture.
    let first_capture = ["move |", "move {"]
        .iter()
        .filter_map(|keyword| code.find(keyword))
        .min();

    code.match_indices(name)
        .map(|(position, _)| {
            let mention = Mention {
                before: &code[..position],
                after: &code[position + name.len()..],
                may_be_captured: first_capture.is_some_and(|start| start < position),
            };
            mention.classify()
        })
        .max()
        .unwrap_or(VariableUse::Kept)
}

/// One occurrence of a variable's name in source code.
struct Mention<'a> {
    /// All code before the name.
    before: &'a str,
    /// All code after the name.
    after: &'a str,
    may_be_captured: bool,
}

impl Mention<'_> {
    fn classify(&self) -> VariableUse {
        let Self { before, after, .. } = *self;

        let is_part_of_other_name =
            before.ends_with(is_identifier_char) || after.starts_with(is_identifier_char);
        let is_field_of_other_value = before.ends_with('.');
        if is_part_of_other_name || is_field_of_other_value {
            return VariableUse::Kept;
        }

        let is_format_argument = before.ends_with('{') && after.starts_with(['}', ':']);
        let is_referenced = before.trim_end_matches("mut ").ends_with(['&', '*']);
        let is_accessed = after.trim_start().starts_with(['.', '[']);
        let is_borrowed = is_format_argument || is_referenced || is_accessed;
        if !is_borrowed || self.may_be_captured {
            return VariableUse::Moved;
        }

        let Some(member) = after.trim_start().strip_prefix('.') else {
            return VariableUse::Kept;
        };
        let after_member = member.trim_start_matches(is_identifier_char);
        if after_member.starts_with(['(', ':']) {
            // A colon begins the generic arguments of a method.
            VariableUse::Called
        } else if after_member.starts_with([')', ',', ';']) && !is_referenced {
            // A field that is passed on by value may be the guard.
            VariableUse::Moved
        } else {
            VariableUse::Kept
        }
    }
}

/// Returns whether these lines of a function move the variable `name` to other code. The range must
/// start at the function's signature, or at the `async` of a block.
pub(super) fn is_moved(source: &str, name: &str, lines: RangeInclusive<u64>) -> bool {
    let code = join_lines(source, &lines);
    let body = code.split_once('{').map_or("", |(_, body)| body);

    let expressions: Vec<&str> = body.lines().map(without_declaration).collect();
    classify_use(&expressions.join("\n"), name, 1..=u64::MAX) == VariableUse::Moved
}

/// Removes the left side of a `let`, which declares a variable and does not use it.
fn without_declaration(line: &str) -> &str {
    match line.split_once('=') {
        Some((left, right)) if left.split_whitespace().any(|word| word == "let") => right,
        _ => line,
    }
}

/// Returns whether the variable `name` seems to have been dropped when the last of these lines
/// runs. That is the case if an enclosing block calls `drop` on the variable, and no later
/// statement mentions the variable. Blocks are inferred from the indentation.
pub(super) fn is_dropped(source: &str, name: &str, lines: RangeInclusive<u64>) -> bool {
    let code: Vec<&str> = numbered_lines(source, &lines)
        .map(|(_, line)| line.trim_end())
        .filter(|line| !line.is_empty())
        .collect();
    let drop_statement = format!("drop({name});");

    // Go backwards from the last line. A line belongs to an enclosing block if no later line is
    // indented less.
    let mut min_indentation = usize::MAX;
    let mut is_in_last_statement = true;
    for (distance, line) in code.iter().rev().enumerate() {
        let text = line.trim_start();
        let indentation = line.len() - text.len();
        min_indentation = min_indentation.min(indentation);
        if distance > 0 && text.ends_with([';', '{', '}']) {
            is_in_last_statement = false;
        }

        // The call may have a path, as in `std::mem::drop`.
        let is_drop = text.rsplit("::").next() == Some(&drop_statement);
        if is_drop && indentation == min_indentation {
            return true;
        }
        // Ignore the last statement: it may assign the variable again, but it has not finished yet.
        if !is_in_last_statement && contains_identifier(text, name) {
            return false;
        }
    }
    false
}

fn contains_identifier(code: &str, name: &str) -> bool {
    code.split(|char| !is_identifier_char(char))
        .any(|identifier| identifier == name)
}

/// Returns the given `lines` of `source` with their numbers, and without comments.
pub(super) fn numbered_lines<'a>(
    source: &'a str,
    lines: &RangeInclusive<u64>,
) -> impl Iterator<Item = (u64, &'a str)> {
    (1..)
        .zip(source.lines())
        .filter(|(number, _)| lines.contains(number))
        .map(|(number, line)| (number, without_comment(line)))
}

fn without_comment(line: &str) -> &str {
    line.split_once("//").map_or(line, |(code, _)| code)
}

/// Returns the given `lines` of `source` as one text, without comments.
fn join_lines(source: &str, lines: &RangeInclusive<u64>) -> String {
    let lines: Vec<&str> = numbered_lines(source, lines)
        .map(|(_, line)| line)
        .collect();
    lines.join("\n")
}

fn is_identifier_char(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drop_counts_only_on_the_way_to_the_line() {
        let dropped =
            |code: &str| is_dropped(&format!("let rows = take();\n{code}"), "rows", 1..=9);
        assert!(dropped("drop(rows); // done\n\nsend().await;"));
        assert!(dropped(
            "std::mem::drop(rows);\nif late {\n    send().await;"
        ));
        assert!(dropped(
            "drop(rows);\nlet rows = table\n    .lock()\n    .await;"
        ));
        assert!(!dropped(
            "drop(rows);\nmatch late {\n    _ => rows = take(),\n}\nsend().await;"
        ));
        assert!(!dropped(
            "if late {\n    drop(rows);\n    return;\n}\nsend().await;"
        ));
        assert!(!dropped(
            "if late {\n    drop(rows);\n} else {\n    send().await;"
        ));
        assert!(!dropped("drop(rows);\nrows = take();\nsend().await;"));
        assert!(!dropped("drop(all_rows);\nsend().await;"));
    }

    #[test]
    fn a_declaration_is_no_move() {
        let moved = |body: &str| {
            is_moved(
                &format!("async fn run(\n    mut jobs: Jobs,\n) {{\n{body}"),
                "jobs",
                1..=9,
            )
        };
        assert!(
            !moved("while let Some(job) = jobs.recv().await {")
                && !moved("let (_, jobs) = channel(1);")
        );
        assert!(moved("let jobs = Arc::new(jobs);") && moved("spawn(work(jobs));"));
    }

    #[test]
    fn a_variable_is_kept_unless_it_is_passed_on() {
        let usage = |line: &str| {
            classify_use(
                &format!("let rows = take();\n{line}\ndrop(rows);"),
                "rows",
                2..=2,
            )
        };
        assert_eq!(
            [usage("rows.commit();"), usage("rows.size += 1;")],
            [VariableUse::Called, VariableUse::Kept]
        );
        let moves = |line: &str| usage(line) == VariableUse::Moved;
        for line in [
            "drop(rows);",
            "drop(rows.guard);",
            "rows = changed.wait(rows);",
            "Log { rows, size }",
            "spawn(move || rows.len());",
        ] {
            assert!(moves(line), "{line}");
        }
        for line in [
            "rows.push(1);",
            "*rows += 1;",
            "f(&mut rows, &rows)",
            "rows[0]",
            "f(&rows.size)",
            "all_rows(self.rows) // drop(rows)",
        ] {
            assert!(!moves(line), "{line}");
        }
        assert!(!moves("println!(\"{rows}\");"));
    }
}
