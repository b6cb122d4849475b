//! An exploration with a wrong workload, check or option fails with a hint.

use std::fs;
use std::path::Path;

use peer::exploration::{CrashState, Exploration};
use peer::prelude::*;
use support::disks::shell::{explore_script, list_files, run_script, start_shell};
use support::disks::store::{OnMissingPage, Store, explore_store};
use support::says;

#[peer_test]
async fn an_exploration_that_tests_nothing_fails() {
    for (script, hint) in [
        ("put a 1", "made no sync"),
        (
            "put ../a 1; sync ../a",
            "keep its data in its working directory",
        ),
        ("printf 1 | dd of=a oflag=sync", "O_SYNC"),
        ("put a 1; sync a", "without looking at its crash state"),
    ] {
        let result = explore_script(script, async |_| Ok(())).await;
        says(result.unwrap_err(), &[hint]);
    }

    let never_awaits_its_start = async |state: CrashState<()>| {
        drop(state.start());
        Ok(())
    };
    let result = explore_script("sync .", never_awaits_its_start).await;
    says(result.unwrap_err(), &["without looking at its crash state"]);

    let looks_only_at_the_end = async |state: CrashState<()>| {
        if !state.acknowledged().is_empty() {
            assert!(state.directory().exists());
        }
        Ok(())
    };
    let result = explore_script("sync .", looks_only_at_the_end).await;
    says(result.unwrap_err(), &["no crash state of any sync"]);

    let no_time = |exploration: Exploration| exploration.budget(Duration::ZERO);
    let result = explore_store(Store::Correct, OnMissingPage::ForgetCommits, no_time).await;
    says(result.unwrap_err(), &["raise `budget`"]);

    let no_checks = |exploration: Exploration| exploration.parallel(0);
    let result = explore_store(Store::Correct, OnMissingPage::ForgetCommits, no_checks).await;
    says(result.unwrap_err(), &["`parallel`"]);
}

#[peer_test]
async fn the_hint_for_a_failure_of_the_first_check_depends_on_its_use_of_the_state() {
    let ignores_the_state = async |_| Err("no".into());
    let result = explore_script("sync .", ignores_the_state).await;
    says(
        result.unwrap_err(),
        &[
            "or the check is wrong",
            "the check must use `state.start()`",
        ],
    );

    let reads_the_state = async |state: CrashState<()>| {
        fs::read(state.directory().join("none"))?;
        Ok(())
    };
    let result = explore_script("sync .", reads_the_state).await;
    let error = result.unwrap_err().to_string();
    says(&error, &["or the check is wrong"]);
    assert!(!error.contains("the check must use"), "{error}");
}

/// Explores with a check that writes into the directory of the workload, and then returns
/// `verdict`. Asserts that the error explains this, and returns it.
async fn explore_with_a_stray_write(verdict: fn() -> peer::Result) -> String {
    let shell = start_shell().await;
    let workload = async |_| {
        run_script(&shell, "put a 1; sync a").await;
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        fs::write(shell.priv_dir()?.join("b"), list_files(state.directory()))?;
        verdict()
    };

    let result = Exploration::new(&shell).run(workload, check).await;
    let error = result.unwrap_err().to_string();
    says(
        &error,
        &["a check has written into", "must use `state.directory()`"],
    );

    let (_, rest) = error
        .split_once("the files of the workload are in ")
        .unwrap();
    let quoted_path = rest.split('"').nth(1).unwrap();
    assert_eq!(list_files(Path::new(quoted_path)), "a=1");
    error
}

#[peer_test]
async fn a_check_that_writes_into_the_directory_of_the_workload_is_told_so() {
    let error = explore_with_a_stray_write(|| Ok(())).await;
    says(error, &["cannot move the node's directory back"]);

    let error = explore_with_a_stray_write(|| Err("a key is missing".into())).await;
    says(error, &["a key is missing"]);
}
