//! A server in another member of the workspace.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use peer::prelude::*;

use crate::run::{Ran, Run, Runner, WORKSPACE, executable, same_build};

#[peer_test(
    nodes = 1,
    program = |_| peer::cargo_bin(("notes", ["--features", "loud"]))?,
    args = ["0"]
)]
async fn a_build_with_other_arguments_has_its_own_executable(nodes: Nodes) -> peer::Result {
    let usual = ct_peer!({ program: (peer::cargo_bin("notes")?, ["0"]) }).await?;
    assert_eq!(nodes[0].next_line().await?, "listening!");
    assert_eq!(usual.next_line().await?, "listening");
    Ok(())
}

#[test]
fn an_unknown_name_fails_with_the_message_of_cargo() {
    let error = peer::cargo_bin("nots").unwrap_err().to_string();
    assert!(error.contains("building `nots` failed"), "{error}");
    assert!(error.contains("no bin target named `nots`"), "{error}");
}

#[test]
fn all_processes_of_a_run_share_one_build() {
    // A wrapper of cargo that records the subcommand of each call.
    let cargo = priv_dir().unwrap().join("cargo");
    let calls = priv_dir().unwrap().join("calls");
    let script = format!(
        "#!/bin/sh\necho \"$1\" >>{}\nexec {} \"$@\"\n",
        calls.display(),
        env!("CARGO")
    );
    fs::write(&cargo, script).unwrap();
    fs::set_permissions(&cargo, fs::Permissions::from_mode(0o700)).unwrap();

    // This builds the tests before the run.
    executable("failures");
    let variable = format!("CARGO={}", cargo.display());
    let nextest = [
        "env",
        "-C",
        WORKSPACE,
        &variable,
        "cargo-nextest",
        "nextest",
        "run",
        "--test",
        "failures",
        "healthy::",
    ];
    let ran = Run::of(&[&nextest, &same_build()[..]].concat(), "").finish();
    ran.assert_passed();

    let calls = fs::read_to_string(calls).unwrap();
    let builds = calls.lines().filter(|call| *call == "build").count();
    assert_eq!(builds, 1, "{calls}");
}

#[test]
fn repeated_calls_do_not_suspend_the_timetrap() {
    let ran = Run::start(
        Runner::Libtest,
        "failures",
        &["asks_for_its_server_for_ever"],
        1,
        "",
    )
    .finish();
    ran.assert_failed();
    ran.assert_printed("timed out after 300ms");
}

/// Links a test executable into an empty target directory. Returns its new path, and the path that
/// `notes` has there.
fn link_into_empty_target(tests: &Path) -> (String, PathBuf) {
    let profile = priv_dir().unwrap().join("debug");
    let moved = profile.join("deps").join(tests.file_name().unwrap());
    fs::create_dir_all(profile.join("deps")).unwrap();
    fs::hard_link(tests, &moved).unwrap();
    (moved.to_str().unwrap().to_owned(), profile.join("notes"))
}

fn run_without_cargo(tests: &str, filter: &str) -> Ran {
    Run::of(
        &[
            "env",
            "-u",
            "CARGO",
            "PATH=/none",
            tests,
            "--nocapture",
            filter,
        ],
        "",
    )
    .finish()
}

#[test]
fn without_cargo_the_built_executable_is_used() {
    let (tests, program) = link_into_empty_target(executable("failures"));
    let ran = run_without_cargo(&tests, "healthy::plain");
    ran.assert_printed("build it with `cargo build --workspace --bins` first");

    fs::hard_link(peer::cargo_bin("notes").unwrap(), &program).unwrap();
    let ran = run_without_cargo(&tests, "healthy::plain");
    ran.assert_passed();

    // The dep-info file names itself as a source, and is newer than the program.
    let rules = program.with_extension("d");
    fs::write(&rules, format!("notes: {}\n", rules.display())).unwrap();
    let ran = run_without_cargo(&tests, "healthy::plain");
    ran.assert_printed("is older than its source");
    ran.assert_not_printed("peer::cargo_bin");
}

#[test]
fn without_cargo_arguments_are_an_error() {
    let (tests, program) = link_into_empty_target(&std::env::current_exe().unwrap());
    fs::hard_link(peer::cargo_bin("notes").unwrap(), program).unwrap();
    let ran = run_without_cargo(&tests, "a_build_leaves_the_executable_of_cargo_alone");
    ran.assert_failed();
    ran.assert_printed("`--features loud --quiet` need a build");
}

#[test]
fn a_build_leaves_the_executable_of_cargo_alone() {
    let read_executable_of_cargo =
        || fs::read(Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("debug/notes")).ok();
    let before = read_executable_of_cargo();
    // No other test has these arguments, so each call runs cargo.
    for features in ["loud", ""] {
        peer::cargo_bin(("notes", ["--features", features, "--quiet"]))
            .unwrap_or_else(|error| panic!("{error}"));
        assert!(
            read_executable_of_cargo() == before,
            "the build with `{features}` has replaced the file"
        );
    }
}

#[test]
fn the_build_has_the_features_of_the_run() {
    let test = [
        "-p",
        "notes",
        "-F",
        "notes/loud",
        "--test",
        "runs",
        "--",
        "--ignored",
        "the_server_is_loud",
    ];
    for runner in [&["test"][..], &["t"], &["nextest", "run"]] {
        let cargo = ["env", "-C", WORKSPACE, env!("CARGO")];
        let ran = Run::of(&[&cargo[..], runner, &same_build(), &test].concat(), "").finish();
        ran.assert_passed();
        ran.assert_printed(" 1 passed");
    }
}

#[peer_test]
#[ignore = "run by `the_build_has_the_features_of_the_run`"]
async fn the_server_is_loud() -> peer::Result {
    let server = ct_peer!({ program: (peer::cargo_bin("notes")?, ["0"]) }).await?;
    assert_eq!(server.next_line().await?, "listening!");
    Ok(())
}

#[peer_test]
async fn a_missing_program_that_the_workspace_has_gets_a_hint() {
    for (program, is_known) in [
        ("notes", true),
        ("../none/debug/notes", true),
        ("nots", false),
    ] {
        let error = ct_peer!({ program: program })
            .await
            .unwrap_err()
            .to_string();
        assert_eq!(
            error.contains("write `program: peer::cargo_bin("),
            is_known,
            "{error}"
        );
    }
}

#[test]
fn an_executable_that_is_older_than_its_sources_is_a_warning() {
    // A target directory as cargo leaves it, whose dep-info file names one source.
    let target = priv_dir().unwrap();
    let program = target.join("debug/notes");
    let source = target.join("main.rs");
    fs::create_dir(target.join("debug")).unwrap();
    fs::write(target.join(".rustc_info.json"), "{}").unwrap();
    fs::write(
        program.with_extension("d"),
        format!("{}: {}\n", program.display(), source.display()),
    )
    .unwrap();
    std::os::unix::fs::symlink(peer::cargo_bin("notes").unwrap(), &program).unwrap();

    let variable = format!("STYLES_SERVER={}", program.display());
    let tests = [
        "env",
        "PEER_STRICT=1",
        &variable,
        executable("failures").to_str().unwrap(),
        "others::pings",
    ];
    let fresh = Run::of(&tests, "").finish();
    fresh.assert_passed();

    fs::write(&source, "").unwrap();
    let stale = Run::of(&tests, "").finish();
    stale.assert_failed();
    stale.assert_printed("is older than its source");
}
