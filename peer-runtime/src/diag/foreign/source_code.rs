//! Reads the source code of a server for what its debug information does not say.

use std::ops::RangeInclusive;

/// Whether these lines may drop the variable `name`, or hand it to other code. They count from 1.
pub(crate) fn may_move(source: &str, name: &str, lines: RangeInclusive<u64>) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let code = (1..).zip(source.lines()).filter(|(number, _)| lines.contains(number));
    let code = code.filter_map(|(_, line)| line.split("//").next()).collect::<Vec<_>>().join("\n");
    let closure = ["move |", "move {"].iter().filter_map(|start| code.find(start)).min();
    code.match_indices(name).any(|(at, _)| {
        let (before, after) = (&code[..at], &code[at + name.len()..]);
        let is_other = before.ends_with(is_word) || after.starts_with(is_word) || before.ends_with('.');
        let is_formatted = before.ends_with('{') && after.starts_with(['}', ':']);
        let is_borrowed = is_formatted
            || before.trim_end_matches("mut ").ends_with(['&', '*'])
            || after.trim_start().starts_with(['.', '[']);
        !is_other && (!is_borrowed || closure.is_some_and(|start| start < at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_kept_unless_it_is_passed_on() {
        let moves = |line: &str| may_move(&format!("let rows = take();\n{line}\ndrop(rows);"), "rows", 2..=2);
        for line in ["drop(rows);", "rows = changed.wait(rows);", "Log { rows, size }", "spawn(move || rows.len());"] {
            assert!(moves(line), "{line}");
        }
        for line in
            ["rows.push(1);", "*rows += 1;", "f(&mut rows, &rows)", "rows[0]", "all_rows(self.rows) // drop(rows)"]
        {
            assert!(!moves(line), "{line}");
        }
        assert!(!moves("println!(\"{rows}\");"));
    }
}
