//! Finds the blocks of Rust code in Markdown pages and in doc comments.

use crate::source::Source;

/// The attributes that rustdoc accepts on Rust code. Any other word names another language.
const RUST_ATTRIBUTES: [&str; 7] = [
    "rust",
    "ignore",
    "no_run",
    "should_panic",
    "compile_fail",
    "test_harness",
    "standalone_crate",
];

/// A fenced block of code.
pub(crate) struct CodeBlock {
    /// The line of the opening fence.
    pub(crate) line: usize,
    /// The words after the opening fence.
    attributes: Vec<String>,
    pub(crate) code: String,
}

impl CodeBlock {
    pub(crate) fn has(&self, attribute: &str) -> bool {
        self.attributes.iter().any(|word| word == attribute)
    }

    fn is_rust(&self) -> bool {
        self.attributes.first().is_none_or(|word| {
            RUST_ATTRIBUTES.contains(&word.as_str()) || word.starts_with("edition")
        })
    }

    /// Whether the code declares a test, a group or a hook, or has other items that the compiler
    /// drops outside of a test build.
    pub(crate) fn has_test_items(&self) -> bool {
        let mut attributes = self.code.lines().flat_map(|line| {
            let code = line.split_once("//").map_or(line, |(code, _comment)| code);
            code.split("#[").skip(1)
        });
        attributes.any(|attribute| {
            let path = attribute.split(['(', ']']).next().unwrap_or_default();
            let name = path.rsplit("::").next().unwrap_or_default();
            matches!(
                name,
                "test" | "peer_test" | "peer_group" | "rstest" | "test_case"
            ) || name.starts_with("init_per_")
                || name.starts_with("end_per_")
                || name == "cfg"
                    && attribute
                        .split(['(', ')', ',', ' '])
                        .any(|word| word == "test")
        })
    }
}

/// Returns the Rust blocks of a Markdown page, or those in the doc comments of a Rust file.
pub(crate) fn rust_blocks(file: &Source) -> Vec<CodeBlock> {
    let mut blocks = Vec::new();
    let mut open: Option<CodeBlock> = None;
    for (index, line) in file.text.lines().enumerate() {
        let Some(line) = markdown(file, line) else {
            continue;
        };

        let fence = line.trim_start();
        if !fence.starts_with("```") && !fence.starts_with("~~~") {
            if let Some(block) = &mut open {
                block.code.push_str(line);
                block.code.push('\n');
            }
        } else if let Some(block) = open.take() {
            blocks.push(block);
        } else {
            let words = fence
                .split(['`', '~', ',', ' '])
                .filter(|word| !word.is_empty());
            open = Some(CodeBlock {
                line: index + 1,
                attributes: words.map(str::to_owned).collect(),
                code: String::new(),
            });
        }
    }
    blocks.retain(CodeBlock::is_rust);
    blocks
}

/// Returns the Markdown in a line of this file. A Rust file has it only in doc comments.
fn markdown<'a>(file: &Source, line: &'a str) -> Option<&'a str> {
    if file.path.ends_with(".md") {
        return Some(line);
    }
    let line = line.trim_start();
    line.strip_prefix("///").or(line.strip_prefix("//!"))
}

fn blocks_in_doc_comment(markdown: &str) -> Vec<CodeBlock> {
    rust_blocks(&Source {
        path: "lib.rs".to_owned(),
        text: format!("fn f() {{}}\n{markdown}").replace('\n', "\n    /// "),
    })
}

#[test]
fn only_rust_blocks_are_found() {
    let blocks =
        blocks_in_doc_comment("```text\na\n```\n```\nb\n```\n  ```no_run, test_harness\nc\n  ```");
    let found: Vec<_> = blocks
        .iter()
        .map(|block| (block.line, block.code.trim(), block.has("test_harness")))
        .collect();
    assert_eq!(found, [(5, "b", false), (8, "c", true)]);
}

#[test]
fn test_items_are_recognized() {
    let has_test_items =
        |code| blocks_in_doc_comment(&format!("```\n{code}\n```"))[0].has_test_items();
    for code in [
        "#[test]",
        "# #[tokio::test] async fn f() {",
        "#[peer::peer_test(",
        "#[ignore] #[peer_group]",
        "#[end_per_suite]",
        "#[cfg(all(unix, test))]",
    ] {
        assert!(has_test_items(code), "{code}");
    }
    for code in ["#[remote]", "f(); // or #[test]", "#[cfg(unix)]"] {
        assert!(!has_test_items(code), "{code}");
    }
}
