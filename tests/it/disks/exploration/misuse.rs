//! An exploration with a wrong workload, check or option fails with a hint.

use std::fs;

use peer::exploration::{CrashState, Exploration};
use peer::prelude::*;
use support::disks::shell::{explore_script, list_files, run_script, shell_after};
use support::disks::store::explore;
use support::says;

#[peer_test]
async fn an_exploration_that_tests_nothing_fails() {
    for (script, told) in [
        ("put a 1", "made no sync"),
        (
            "put ../a 1; sync ../a",
            "keep its data in its working directory",
        ),
        ("printf 1 | dd of=a oflag=sync", "O_SYNC"),
        ("put a 1; sync a", "without looking at its crash state"),
    ] {
        says(
            explore_script(script, async |_| Ok(())).await.unwrap_err(),
            &[told],
        );
    }
    let never_awaited = async |state: CrashState<()>| {
        drop(state.start());
        Ok(())
    };
    says(
        explore_script("sync .", never_awaited).await.unwrap_err(),
        &["without looking at its crash state"],
    );
    let only_at_the_end = async |state: CrashState<()>| {
        assert!(state.acknowledged().is_empty() || state.directory().exists());
        Ok(())
    };
    says(
        explore_script("sync .", only_at_the_end).await.unwrap_err(),
        &["no crash state of any sync"],
    );
    says(
        explore(true, "", |it| it.budget(Duration::ZERO))
            .await
            .unwrap_err(),
        &["raise `budget`"],
    );
    says(
        explore(true, "", |it| it.parallel(0)).await.unwrap_err(),
        &["`parallel`"],
    );
}

#[peer_test]
async fn the_hint_for_a_failure_of_the_first_check_depends_on_its_use_of_the_state() {
    let unused = explore_script("sync .", async |_| Err("no".into()))
        .await
        .unwrap_err();
    says(
        unused,
        &[
            "or the check is wrong",
            "the check must use `state.start()`",
        ],
    );
    let reads =
        async |state: CrashState<()>| Ok(fs::read(state.directory().join("none")).map(drop)?);
    let used = explore_script("sync .", reads)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        used.contains("or the check is wrong") && !used.contains("the check must use"),
        "{used}"
    );
}

#[peer_test]
async fn a_check_that_writes_into_the_directory_of_the_workload_is_told_so() {
    for (passes, result) in [
        (true, "cannot move the node's directory back"),
        (false, "a key is missing"),
    ] {
        let shell = shell_after("true").await;
        let workload = async |_| {
            run_script(&shell, "put a 1; sync a").await;
            Ok(())
        };
        let check = async |state: CrashState<()>| {
            fs::write(shell.priv_dir()?.join("b"), list_files(state.directory()))?;
            if passes {
                Ok(())
            } else {
                Err("a key is missing".into())
            }
        };
        let error = Exploration::new(&shell)
            .run(workload, check)
            .await
            .unwrap_err()
            .to_string();
        says(
            &error,
            &[
                result,
                "a check has written into",
                "must use `state.directory()`",
            ],
        );
        let aside = error
            .split("the files of the workload are in ")
            .nth(1)
            .unwrap()
            .split('"')
            .nth(1)
            .unwrap();
        assert_eq!(list_files(aside.as_ref()), "a=1");
    }
}
