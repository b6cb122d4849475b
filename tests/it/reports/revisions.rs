//! A bundle names the commit and the toolchain.

use std::fs;

use peer::peer_test;
use serde_json::Value;
use support::dumps::{bundles, dumping, text};
use support::installed::installed;
use support::{Folder, command, run, says};

use crate::harness::suites::main_suite;

/// Runs a failing test as if it belonged to `workspace`, and returns its summary.
fn fail_in(workspace: &Folder, variables: &[(&str, &str)]) -> Value {
    let folder = Folder::new();
    let test = main_suite(&["--exact", "cases::fails_by_assertion"]);
    run(dumping(test, &folder)
        .env("CARGO_MANIFEST_DIR", workspace.path(""))
        .env("GITHUB_SHA", "0a1b2c")
        .envs(variables.iter().copied()))
    .failed();

    let [(bundle, summary)] = bundles(&folder);
    let named = ["commit", "toolchain"].map(|field| summary[field].as_str().unwrap());
    says(text(bundle.join("report.txt")), &named);
    summary
}

#[peer_test]
fn a_bundle_names_the_commit_from_git_or_else_from_the_job() {
    let workspace = Folder::new();
    let git = |arguments: &[&str]| {
        let mut git = command(installed("git", "git"));
        git.current_dir(workspace.path(""))
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .args(["-c", "user.name=me", "-c", "user.email=me@example.com"]);
        let ran = run(git.args(arguments));
        assert_eq!(ran.code, Some(0), "{}", ran.text());
        ran.stdout
    };
    fs::write(workspace.path("Cargo.lock"), "").unwrap();
    git(&["init"]);
    git(&["add", "Cargo.lock"]);
    git(&["commit", "--message=first"]);

    fs::write(workspace.path("untracked"), "").unwrap();
    let clean = fail_in(&workspace, &[]);
    assert_eq!(clean["commit"], git(&["rev-parse", "HEAD"]).trim());
    assert_eq!(clean["uncommitted_changes"], false);
    says(&clean["toolchain"], &["rustc 1."]);

    fs::write(workspace.path("Cargo.lock"), "changed").unwrap();
    assert_eq!(fail_in(&workspace, &[])["uncommitted_changes"], true);

    let without_git = fail_in(&workspace, &[("GIT_DIR", "/nonexistent")]);
    assert_eq!(without_git["commit"], "0a1b2c");
    assert_eq!(without_git["uncommitted_changes"], Value::Null);
}
