//! The macros in a real rust-analyzer: renames, completions, hovers and diagnostics.

mod client;
mod questions;

use std::fs;
use std::path::Path;

use peer::prelude::*;
use serde_json::json;
use support::installed::installed;
use support::{root, scratch};

use self::client::Editor;

/// The sources of the standard library in Debian's `rust-web-src`, which fit its rust-analyzer.
const STANDARD_LIBRARY: &str = "/usr/lib/rustlib/src/rust/library";

/// One test asks all questions, because the server needs long to load the package.
#[peer_test(timetrap = "15m", weight = 4)]
#[ignore = "slow: rust-analyzer builds the macros, and reads `peer` and its dependencies"]
fn rust_analyzer_renames_completes_and_explains() {
    // The `rust-analyzer` in `PATH` may be a proxy of rustup without its component.
    let program = installed("/usr/bin/rust-analyzer", "rust-web-analyzer rust-web-src");
    let sample = fs::read_to_string(root().join("tests/fixtures/editor/sample.rs")).unwrap();
    let package = priv_dir().unwrap();
    write_package(&package, &sample);

    let settings = json!({
        "checkOnSave": false,
        "cachePriming": { "enable": false },
        "cargo": { "sysrootSrc": STANDARD_LIBRARY, "targetDir": scratch().join("editor") },
    });
    let file = package.join("tests/sample.rs");
    let mut editor = Editor::start(&program, &package, &file, &settings);

    let wrong = [
        questions::wrong_renames(&mut editor, &sample),
        questions::wrong_hovers(&mut editor, &sample),
        questions::missing_runnables(&mut editor, &sample),
        questions::wrong_diagnostics(&mut editor, &sample),
        questions::wrong_completions(&mut editor),
    ]
    .concat();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Writes a package whose only target is the test `sample`.
fn write_package(package: &Path, sample: &str) {
    let repository = root().display();
    let manifest = format!(
        "[workspace]\n\
         [package]\n\
         name = 'sample'\n\
         edition = '2024'\n\
         [dev-dependencies]\n\
         peer.path = '{repository}'\n\
         peer-node.path = '{repository}/peer-node'\n"
    );
    fs::write(package.join("Cargo.toml"), manifest).unwrap();
    // With these versions, cargo has nothing to download.
    fs::copy(root().join("Cargo.lock"), package.join("Cargo.lock")).unwrap();

    fs::create_dir(package.join("tests")).unwrap();
    fs::write(package.join("tests/sample.rs"), sample).unwrap();
}
