//! Guesses from a server's source code whether a variable was moved or dropped. Debug information
//! does not say so.
//!
//! A guess selects the holder that a chain of waits names. The guess that a variable was moved or
//! dropped can withdraw a deadlock, but never establishes one: see
//! [`Holding::Doubtful`](crate::traced::actor::Holding::Doubtful).

use std::ops::RangeInclusive;

/// What code does with a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    Kept,
    /// A method is called on the variable, and may consume it by taking `self`.
    Called,
    /// The variable may be dropped, or passed to other code.
    Moved,
}

/// How the given `lines` of `source` use the variable `name`. Line numbers start at 1.
pub(crate) fn use_of(source: &str, name: &str, lines: RangeInclusive<u64>) -> Use {
    let code = code(source, &lines).collect::<Vec<_>>().join("\n");
    let closure = ["move |", "move {"]
        .iter()
        .filter_map(|start| code.find(start))
        .min();
    let uses = code.match_indices(name).map(|(at, _)| {
        let (before, after) = (&code[..at], &code[at + name.len()..]);
        let is_other =
            before.ends_with(is_word) || after.starts_with(is_word) || before.ends_with('.');
        let is_formatted = before.ends_with('{') && after.starts_with(['}', ':']);
        let is_referenced = before.trim_end_matches("mut ").ends_with(['&', '*']);
        let is_borrowed =
            is_formatted || is_referenced || after.trim_start().starts_with(['.', '[']);
        let member = after
            .trim_start()
            .strip_prefix('.')
            .map(|rest| rest.trim_start_matches(is_word));
        match () {
            () if is_other => Use::Kept,
            () if !is_borrowed || closure.is_some_and(|start| start < at) => Use::Moved,
            () if member.is_some_and(|rest| rest.starts_with(['(', ':'])) => Use::Called,
            // A field that is passed on by value may be the guard.
            () if member.is_some_and(|rest| rest.starts_with([')', ',', ';']))
                && !is_referenced =>
            {
                Use::Moved
            }
            () => Use::Kept,
        }
    });
    uses.max().unwrap_or(Use::Kept)
}

/// Whether these lines of a function move the variable `name` to other code. The range must start
/// at the function's signature, or at the `async` of a block.
pub(crate) fn is_moved(source: &str, name: &str, lines: RangeInclusive<u64>) -> bool {
    let code = code(source, &lines).collect::<Vec<_>>().join("\n");
    let body = code.split_once('{').map_or("", |(_, body)| body);
    // Skip the left side of a `let`, which declares a variable and does not use it.
    let used = body.lines().map(|line| match line.split_once('=') {
        Some((left, right)) if left.split_whitespace().any(|word| word == "let") => right,
        _ => line,
    });
    use_of(&used.collect::<Vec<_>>().join("\n"), name, 1..=u64::MAX) == Use::Moved
}

/// Whether the variable `name` seems to have been dropped when the last of these lines runs. That
/// is the case if an enclosing block calls `drop` on the variable, and no later statement mentions
/// the variable. Blocks are inferred from the indentation.
pub(crate) fn is_dropped(source: &str, name: &str, lines: RangeInclusive<u64>) -> bool {
    let code: Vec<&str> = code(source, &lines)
        .map(str::trim_end)
        .filter(|line| !line.is_empty())
        .collect();
    let (statement, mut outermost, mut is_last_statement) =
        (format!("drop({name});"), usize::MAX, true);
    for (at, line) in code.iter().rev().enumerate() {
        let text = line.trim_start();
        outermost = outermost.min(line.len() - text.len());
        is_last_statement &= at == 0 || !text.ends_with([';', '{', '}']);
        if text.rsplit("::").next() == Some(&statement) && line.len() - text.len() == outermost {
            return true;
        }
        // Ignore the last statement: it may assign the variable again, but it has not finished yet.
        if !is_last_statement && text.split(|c| !is_word(c)).any(|word| word == name) {
            return false;
        }
    }
    false
}

/// The given `lines` of `source`, with comments removed.
fn code<'a>(source: &'a str, lines: &RangeInclusive<u64>) -> impl Iterator<Item = &'a str> {
    let wanted = (1..)
        .zip(source.lines())
        .filter(|(number, _)| lines.contains(number));
    wanted.filter_map(|(_, line)| line.split("//").next())
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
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
        let of = |line: &str| {
            use_of(
                &format!("let rows = take();\n{line}\ndrop(rows);"),
                "rows",
                2..=2,
            )
        };
        assert_eq!(
            [of("rows.commit();"), of("rows.size += 1;")],
            [Use::Called, Use::Kept]
        );
        let moves = |line: &str| of(line) == Use::Moved;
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
