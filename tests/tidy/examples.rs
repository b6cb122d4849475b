//! Checks that the Rust code in the documentation is compiled, and that the tutorial's tests run.

use crate::book::{PAGES, links};
use crate::code_blocks::{CodeBlock, rust_blocks};
use crate::source::{Source, Violations, files, rust_in};

const MACRO_PAGES: &str = "peer-macros/src/docs/";
/// The example that fails on purpose. `tests/it/reports/tutorial.rs` runs it.
const FAILING_EXAMPLE: &str = "replicas";
const COPY_IT: &str = "take it from one, as it is there";

/// Finds Rust code in pages that no test compiles. The pages that `src/book.rs` lists are doc
/// tests. Code that is marked as `ignore` must be in an example. Hidden lines are refused in the
/// book, because GitHub shows them.
pub(crate) fn untested_code_in_pages() -> Violations {
    let mut violations = Violations::default();
    let doc_tests = read("src/book.rs").text;
    let examples = rust_in("examples/");
    for page in files("md") {
        for block in rust_blocks(&page) {
            let mut add = |what, remedy| violations.add(&page.path, block.line, what, remedy);
            let entry = if let Some(name) = page.path.strip_prefix(PAGES) {
                if block
                    .code
                    .lines()
                    .any(|line| line == "#" || line.starts_with("# "))
                {
                    add(
                        "a hidden line, which GitHub shows",
                        "show only code that compiles, or code of an example",
                    );
                }
                format!("\"{name}\"")
            } else if let Some(name) = page.path.strip_prefix(MACRO_PAGES) {
                format!(" {}\n", name.trim_end_matches(".md"))
            } else {
                continue;
            };

            if block.has("ignore") {
                if !is_quoted_from(&examples, &block) {
                    add("no example has this code", COPY_IT);
                }
            } else if !doc_tests.contains(&entry) {
                add(
                    "no doc test compiles this code",
                    "add the page to src/book.rs",
                );
            }
        }
    }
    violations
}

/// Finds doc tests that pass whatever their tests contain. Without the attribute `test_harness`,
/// the compiler drops a test before it checks the body.
pub(crate) fn missing_test_harness() -> Violations {
    let mut violations = Violations::default();
    let mut documents = files("md");
    documents.retain(|page| page.path.starts_with(PAGES) || page.path.starts_with(MACRO_PAGES));
    documents.extend(files("rs"));
    for document in documents {
        for block in rust_blocks(&document) {
            let mut add = |what, remedy| violations.add(&document.path, block.line, what, remedy);
            if block.has("ignore") {
                if document.path.ends_with(".rs") {
                    add(
                        "this example is never compiled",
                        "replace `ignore` with `no_run`",
                    );
                }
            } else if block.has_test_items() && !block.has("test_harness") {
                add(
                    "the tests of this example are never compiled",
                    "add `test_harness` after the opening fence",
                );
            }
        }
    }
    violations
}

/// Finds tests of the tutorial that neither run as doc tests nor are in `examples`, and code of the
/// README that is not in the tutorial.
pub(crate) fn tutorial_tests_that_never_run() -> Violations {
    let mut violations = Violations::default();
    let tutorial = tutorial_pages();
    let examples = rust_in("examples/");
    for page in &tutorial {
        for block in rust_blocks(page) {
            if block.has_test_items() && block.has("no_run") && !is_quoted_from(&examples, &block) {
                let remedy = "remove `no_run`, or keep the same code in a test in `examples`";
                violations.add(&page.path, block.line, "this test never runs", remedy);
            }
        }
    }

    let readme = read("README.md");
    for block in rust_blocks(&readme) {
        if !is_quoted_from(&tutorial, &block) {
            violations.add(
                &readme.path,
                block.line,
                "no page of the tutorial has this code",
                COPY_IT,
            );
        }
    }
    violations
}

/// Finds tests in `examples` that neither `cargo test` nor `.ci/run` runs.
pub(crate) fn targets_missing_from_ci() -> Violations {
    let mut violations = Violations::default();
    let root_manifest = read("Cargo.toml");
    let script = read(".ci/run").text;
    let lists = script.lines().filter(|line| line.starts_with("examples_"));
    let listed: Vec<_> = lists.flat_map(|line| line.split(['(', ' ', ')'])).collect();

    for example in rust_in("examples/") {
        let Some((folder, file)) = example.path.split_once("/tests/") else {
            continue;
        };
        let name = file.trim_end_matches(".rs");
        let own_manifest = Source::read(&format!("{folder}/Cargo.toml"));
        let manifest = own_manifest.as_ref().unwrap_or(&root_manifest);
        let table = manifest
            .text
            .split("[[")
            .find(|table| table.starts_with(&format!("test]]\nname = \"{name}\"")));

        let mut add = |what, remedy| violations.add(&example.path, 1, what, remedy);
        if table.is_none() && own_manifest.is_none() {
            add(
                "this test is never compiled",
                "add a `[[test]]` to Cargo.toml",
            );
        }
        let runs_only_by_name = table.is_some_and(|table| table.contains("test = false"));
        if runs_only_by_name && !listed.contains(&name) && name != FAILING_EXAMPLE {
            add(
                "this test never runs",
                "add it to a list of examples in .ci/run",
            );
        }
    }
    violations
}

pub(crate) fn tutorial_pages() -> Vec<Source> {
    let summary = read(&format!("{PAGES}SUMMARY.md")).text;
    let part = summary
        .split("\n# ")
        .find(|part| part.starts_with("Tutorial"));
    let pages = links(part.expect("the book has a tutorial"));
    pages
        .iter()
        .map(|(_, name)| read(&format!("{PAGES}{name}")))
        .collect()
}

/// Whether one of the files contains the code of the block, with any indentation.
fn is_quoted_from(files: &[Source], block: &CodeBlock) -> bool {
    let unindented =
        |text: &str| -> String { text.lines().flat_map(|line| [line.trim(), "\n"]).collect() };
    let code = unindented(&block.code);
    files
        .iter()
        .any(|file| unindented(&file.text).contains(&code))
}

pub(crate) fn read(path: &str) -> Source {
    Source::read(path).unwrap_or_else(|| panic!("{path} cannot be read"))
}
