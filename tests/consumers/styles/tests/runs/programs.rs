//! A server in another member of the workspace.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use peer::prelude::*;

use crate::run::{Run, Runner, WORKSPACE, executable, same_build};

#[peer_test(nodes = 1, program = |_| peer::cargo_bin(("notes", ["--features", "loud"]))?, args = ["0"])]
async fn a_build_with_other_arguments_has_its_own_executable(nodes: Nodes) -> peer::Result {
    let usual = ct_peer!({ program: (peer::cargo_bin("notes")?, ["0"]) }).await?;
    assert_eq!([nodes[0].next_line().await?, usual.next_line().await?], ["listening!", "listening"]);
    Ok(())
}

#[test]
fn an_unknown_name_fails_with_the_message_of_cargo() {
    let error = peer::cargo_bin("nots").unwrap_err().to_string();
    assert!(error.contains("building `nots` failed") && error.contains("no bin target named `nots`"), "{error}");
}

#[test]
fn all_processes_of_a_run_share_one_build() {
    let (cargo, calls) = (priv_dir().unwrap().join("cargo"), priv_dir().unwrap().join("calls"));
    fs::write(&cargo, format!("#!/bin/sh\necho \"$1\" >>{}\nexec {} \"$@\"\n", calls.display(), env!("CARGO")))
        .unwrap();
    fs::set_permissions(&cargo, fs::Permissions::from_mode(0o700)).unwrap();
    executable("failures");
    let variable = format!("CARGO={}", cargo.display());
    let nextest =
        ["env", "-C", WORKSPACE, &variable, "cargo-nextest", "nextest", "run", "--test", "failures", "healthy::"];
    let ran = Run::of(&[&nextest, &same_build()[..]].concat(), "").finish();
    assert!(ran.has_passed, "{}", ran.text);
    assert_eq!(fs::read_to_string(calls).unwrap().lines().filter(|call| *call == "build").count(), 1);
}

#[test]
fn repeated_calls_do_not_suspend_the_timetrap() {
    let ran = Run::start(Runner::Libtest, "failures", &["asks_for_its_server_for_ever"], 1, "").finish();
    assert!(!ran.has_passed && ran.text.contains("timed out after 300ms"), "{}", ran.text);
}

#[test]
fn without_cargo_the_built_executable_is_used() {
    let run = |program: &str| Run::of(&["env", "-u", "CARGO", "PATH=/none", program, "healthy::plain"], "").finish();
    let ran = run(executable("failures").to_str().unwrap());
    assert!(ran.has_passed, "{}", ran.text);
    let moved = priv_dir().unwrap().join("debug/deps").join(executable("failures").file_name().unwrap());
    fs::create_dir_all(moved.parent().unwrap()).unwrap();
    fs::hard_link(executable("failures"), &moved).unwrap();
    let ran = run(moved.to_str().unwrap());
    assert!(ran.text.contains("build it with `cargo build --workspace --bins` first"), "{}", ran.text);
}

#[test]
fn an_executable_that_is_older_than_its_sources_is_a_warning() {
    let target = priv_dir().unwrap();
    let (program, source) = (target.join("debug/notes"), target.join("main.rs"));
    fs::create_dir(target.join("debug")).unwrap();
    fs::write(target.join(".rustc_info.json"), "{}").unwrap();
    fs::write(program.with_extension("d"), format!("{}: {}\n", program.display(), source.display())).unwrap();
    std::os::unix::fs::symlink(peer::cargo_bin("notes").unwrap(), &program).unwrap();
    let variable = format!("STYLES_SERVER={}", program.display());
    let tests = ["env", "PEER_STRICT=1", &variable, executable("failures").to_str().unwrap(), "others::pings"];
    let fresh = Run::of(&tests, "").finish();
    assert!(fresh.has_passed, "{}", fresh.text);
    fs::write(&source, "").unwrap();
    let stale = Run::of(&tests, "").finish();
    assert!(!stale.has_passed && stale.text.contains("is older than its source"), "{}", stale.text);
}
