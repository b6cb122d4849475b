//! What the test asks rust-analyzer, and the right answers. Each function returns the wrong ones.

use std::ops::Range;

use super::client::Editor;

/// Marks the cursor in a piece of code.
const CURSOR: &str = "$0";

/// The functions, modules, types and parameters of the sample. Each is renamed from each of its
/// occurrences.
const NAMES: [&str; 27] = [
    "divide",
    "dividend",
    "line",
    "text",
    "in_server",
    "rows",
    "listener",
    "label",
    "base",
    "low",
    "open_suite",
    "close_suite",
    "registry",
    "tables",
    "open_group",
    "close_group",
    "first",
    "open_case",
    "second",
    "close_case",
    "status",
    "in_a_group",
    "calls_all",
    "nodes",
    "in_all_ranks",
    "Registry",
    "Table",
];

/// A place in the sample, and a part of the documentation that a hover must show there.
const HOVERS: [(&str, &str); 24] = [
    ("#[$0remote]", "callable on every node"),
    ("#[peer_node::$0remote]", "function of this server"),
    ("#[peer::$0shared", "once for each test run"),
    ("#[$0init_per_suite", "before all tests and groups"),
    ("#[$0end_per_suite", "after all tests and groups"),
    ("#[$0peer_group", "a group of tests"),
    ("#[$0init_per_group", "before all tests of its"),
    ("#[$0end_per_group", "after all tests of its"),
    ("#[$0init_per_testcase", "before each test"),
    ("#[$0end_per_testcase", "after each test"),
    ("#[$0peer_test(", "a test that can have nodes"),
    ("#[$0peer_test]", "a test that can have nodes"),
    ("#[peer::$0test", "a test that can have nodes"),
    ("($0erlang =", "Erlang module"),
    ("($0timetrap =", "time limit"),
    ("($0sequence", "one after the other"),
    ("group($0shared", "once for the whole run"),
    ("($0nodes = 2", "linked nodes"),
    ("$0own_dirs", "working directory"),
    ("$0repeat_until_any_ok", "until a round passes"),
    ("$0everywhere", "in each of these nodes"),
    ("main!($0strict", "warning"),
    ("$0own_dir:", "directory"),
    ("fn $0divide", "fn divide"),
];

/// Half-typed attributes and items, and a completion that each must offer.
const ITEMS: [(&str, &str); 18] = [
    ("#[peer_test(time$0)] async fn f() {}", "timetrap"),
    ("#[peer_test($0)] async fn f() {}", "nodes"),
    ("#[peer_test(nodes = 2, $0)] fn f(_: Nodes) {}", "own_tmp"),
    ("#[peer_test(ret$0, strict)] fn f() {}", "retries"),
    ("#[peer_test(ret$0 strict)] fn f() {}", "retries"),
    ("#[peer_test(strict, we$0 = 2)] fn f() {}", "weight"),
    ("#[peer_test($0, strict)] fn f() {}", "retries"),
    ("#[peer_test(in$0)] fn f() {}", "input"),
    ("peer::main!($0);", "weight"),
    ("#[peer::test(ex$0)] fn f() {}", "exclusive"),
    ("#[peer_group(seq$0)] mod m {}", "sequence"),
    (
        "#[peer_group] mod m { #[peer::test(no$0)] fn f() {} }",
        "nodes",
    ),
    ("#[remote(er$0)] fn f() {}", "erlang"),
    ("#[peer_node::remote($0)] fn f() {}", "erlang"),
    ("#[peer::shared(t$0)] fn f() {}", "timetrap"),
    ("#[init_per_suite(sh$0)] fn f() {}", "shared"),
    ("#[init_per_group($0)] fn f() {}", "shared"),
    ("peer::main!(strict, ti$0);", "timetrap"),
];

/// Half-typed statements of a test, and a completion that each must offer.
const STATEMENTS: [(&str, &str); 11] = [
    ("ct_peer!({ $0 })", "program"),
    ("ct_peer!({ pro$0 })", "program"),
    ("ct_peer!({ pro$0: \"x\" })", "program"),
    ("ct_peer!({ program: \"x\", $0 })", "ready"),
    ("ct_peer!({ args: [1, \"a\"], rea$0 }).await", "ready"),
    ("ct_peer!({ in$0 })", "input"),
    ("ct_peer!({ pro$0, name: \"x\" })", "program"),
    ("ct_peer!({ pro$0\n name: \"x\" })", "program"),
    ("ct_peer!({ pro$0 }, \"27\")", "program"),
    ("ct_peer!({ shutdown: Shutdown::$0 })", "Close$0"),
    ("nodes[0].resta$0", "restart()$0"),
];

pub(super) fn wrong_renames(editor: &mut Editor, sample: &str) -> Vec<String> {
    editor.set_text(sample);
    let mut wrong = Vec::new();
    for name in NAMES {
        let expected = occurrences(sample, name);
        assert!(!expected.is_empty(), "the sample has no `{name}`");

        for occurrence in &expected {
            let changed = editor.rename(occurrence.start);
            if changed.as_ref() != Ok(&expected) {
                let texts = changed.map(|ranges| {
                    let texts = ranges.into_iter().map(|range| &sample[range]);
                    texts.collect::<Vec<_>>()
                });
                wrong.push(format!("renaming `{name}` changes {texts:?}"));
                break;
            }
        }
    }
    wrong
}

/// Finds `name` as a whole word, outside of attributes and comments.
fn occurrences(sample: &str, name: &str) -> Vec<Range<usize>> {
    let is_in_word = |character: char| character.is_alphanumeric() || character == '_';
    let mut found = Vec::new();
    for (start, _) in sample.match_indices(name) {
        let end = start + name.len();
        let is_word =
            !sample[..start].ends_with(is_in_word) && !sample[end..].starts_with(is_in_word);
        let line = sample[..start].rsplit('\n').next().unwrap();
        if is_word && !line.trim_start().starts_with(['#', '/']) {
            found.push(start..end);
        }
    }
    found
}

pub(super) fn wrong_hovers(editor: &mut Editor, sample: &str) -> Vec<String> {
    editor.set_text(sample);
    let mut wrong = Vec::new();
    for (place, expected) in HOVERS {
        let (code, cursor) = without_cursor(place);
        let hover = editor.hover(sample.find(&code).unwrap() + cursor);

        // The server joins the hovers of several items with this rule.
        let is_one_item = !hover.contains("\n\n---\n```");
        if !hover.contains(expected) || !is_one_item {
            wrong.push(format!("the hover at `{place}` is {hover:.400}"));
        }
    }
    wrong
}

pub(super) fn wrong_completions(editor: &mut Editor) -> Vec<String> {
    let mut cases = Vec::new();
    for (item, expected) in ITEMS {
        cases.push((item.to_owned(), expected));
    }
    for (statement, expected) in STATEMENTS {
        let body = format!("(nodes: Nodes) {{ {statement}; }}");
        cases.push((format!("async fn f{body}"), expected));
        cases.push((
            format!("#[peer_test(nodes = 1)] async fn f{body}"),
            expected,
        ));
    }

    let mut wrong = Vec::new();
    for (code, expected) in cases {
        let (text, cursor) = without_cursor(&format!("use peer::prelude::*;\n{code}\n"));
        editor.set_text(&text);
        let offered = editor.completions(cursor);
        if !offered.iter().any(|text| text == expected) {
            let offered = offered.join(" ");
            wrong.push(format!("`{code}` lacks `{expected}`: {offered:.200}"));
        }
    }
    wrong
}

pub(super) fn wrong_diagnostics(editor: &mut Editor, sample: &str) -> Vec<String> {
    editor.set_text(sample);
    let mut wrong = editor.diagnostics();

    // Real mistakes show that the server does look.
    for (mistake, expected) in [
        ("#[peer_test(nods = 1)] fn f() {}", "unknown argument"),
        ("fn f() { ct_peer!(own_dir: true); }", "in braces"),
        ("#[peer_test] fn f() { let _: u8 = true; }", "expected u8"),
    ] {
        editor.set_text(&format!("{sample}{mistake}"));
        let messages = editor.diagnostics();
        if messages.len() != 1 || !messages[0].contains(expected) {
            wrong.push(format!("`{mistake}` gets the diagnostics {messages:?}"));
        }
    }
    wrong
}

pub(super) fn missing_runnables(editor: &mut Editor, sample: &str) -> Vec<String> {
    editor.set_text(sample);
    let labels = editor.runnables();

    let mut missing = Vec::new();
    for test in ["test calls_all", "test tables::in_a_group"] {
        if !labels.iter().any(|label| label == test) {
            missing.push(format!("`{test}` is not among {labels:?}"));
        }
    }
    missing
}

/// Returns the code without its [`CURSOR`], and the offset of that cursor.
fn without_cursor(code: &str) -> (String, usize) {
    (code.replace(CURSOR, ""), code.find(CURSOR).unwrap())
}
