use super::*;

/// Asserts that `value` is found as a whole between two log lines.
#[track_caller]
fn assert_is_one_value(value: &str) {
    let text = format!("INFO before\n{value}\nINFO after");
    let lines: Vec<&str> = text.lines().collect();
    let whole = 1..lines.len() - 1;
    assert_eq!(find(&lines), [whole], "{value}");
}

#[test]
fn brackets_enclose_a_value() {
    let nested = (vec![Some('}'), None], "a ] \" )", [[1, 2], [3, 4]]);
    assert_is_one_value(&format!("{nested:#?}"));
    assert_is_one_value(&format!("[src/kv.rs:7:5] state = {nested:#?}"));
    assert_is_one_value(&format!("[10:00:00 WARN kv] :) it's {nested:#?}"));
    assert_is_one_value("{\n  \"log\": [\n    1,\n    2\n  ]\n}");
    assert_is_one_value("expected [\n\t1,\n], got [\n\t2,\n]");
    assert_is_one_value("{'log': [1,\n         2],\n 'term': 3}");
}

#[test]
fn a_value_ends_at_its_last_bracket_or_at_a_foreign_line() {
    let closed = [" INFO got [", "    1,", "]", " INFO tick", " INFO tick"];
    let cut_short = ["got [", "    1,", "    2,", "tick", " INFO tick"];
    for lines in [closed, cut_short] {
        assert_eq!(find(&lines).pop(), Some(0..3));
    }
}

#[test]
fn a_diff_is_a_value() {
    assert_is_one_value("Diff < left / right > :\n [\n<    1,\n>    2,\n     3,\n ]");
    assert_is_one_value("  Diff < left / right > :\n  <1\n  >2");
    assert_is_one_value("Differences (-left|+right):\n [\n     1,\n+    2,\n ]");
    assert_is_one_value("--- old\n+++ new\n@@ -1,2 +1,2 @@\n put 1\n-put 2\n+put 3");
    assert_is_one_value(" put 1\n-put 2\n+put 3");
}

#[test]
fn both_sides_of_an_assertion_are_one_value() {
    assert_is_one_value("  left: 1\n right: 2");
    assert_is_one_value("  left: 1 2\n3 4\n right: 1 2\n3 5");
    assert_is_one_value("  left: []\n right: [\n    1,\n    2,\n]");
}

#[test]
fn a_snapshot_or_a_table_is_a_value() {
    assert_is_one_value(
        "━━━━━━━━ Snapshot Summary ━━━━━━━━\n\
         Snapshot: log\n\
         ──────────────────\n\
         Expression: log\n\
         ──────────────────\n\
         -old snapshot\n\
         +new results\n\
         ────────────┬─────\n    \
         0     0 │ [\n    \
         1       │-    1,\n          \
         1 │+    2,\n    \
         2     2 │ ]\n\
         ────────────┴─────",
    );
    assert_is_one_value("+----+\n| id |\n+----+\n| 1  |\n| 2  |\n+----+");
}

#[test]
fn one_line_of_dbg_is_a_value() {
    assert_is_one_value("[src/kv.rs:7:5] term = 3");
}

#[test]
fn log_lines_are_no_values() {
    let logs = [
        " INFO kv: tick 1\n INFO kv: tick 2",
        "   Compiling a\n   Compiling b",
        "> GET /\n< 200 OK\n> GET /\n< 200 OK",
        "+ sleep 1\n+ sleep 1",
        "{\"level\":30}\n{\"level\":30}",
        "retrying,\n  in 1s\nretrying,\n  in 2s",
        "[src/kv.rs:7] tick\n[src/kv.rs:7] tick",
        "──────\n──────",
    ];
    for log in logs {
        let lines: Vec<&str> = log.lines().collect();
        assert_eq!(find(&lines), [], "{log}");
    }
}
