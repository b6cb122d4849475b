//! An exploration finds planted bugs, and says which crash state shows them.

use std::cell::Cell;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use support::disks::shell::{explore_script, list_files, run_script, shell_after};
use support::disks::store::{LOST_PAGE, PAGE, SECOND_COMMIT, STORE_SOURCE, explore};
use support::{EmbeddedSource, says};

const THIS_FILE: EmbeddedSource = EmbeddedSource {
    path: "findings.rs",
    text: include_str!("findings.rs"),
};

fn lost_rename(old: &str, new: &str) -> String {
    format!("lost the rename of {old:?} to {new:?}")
}

#[peer_test]
async fn a_correct_store_passes_in_all_states_and_the_checks_leave_nothing() -> peer::Result {
    let coverage = explore(true, "panic", |it| it).await?;
    // The creation has 3 states, each commit has 8 and 2, and the end has 1.
    assert_eq!(
        (coverage.syncs(), coverage.checked(), coverage.skipped()),
        (7, 34, 0)
    );
    let left: Vec<_> = fs::read_dir(priv_dir()?)?.collect();
    assert!(left.len() <= 3, "{left:?}");
    // Without torn states, the bug goes unnoticed.
    says(
        explore(false, "panic", |it| it.states_per_sync(1)).await?,
        &["limited the choice at 4 syncs"],
    );
    Ok(())
}

#[peer_test]
async fn each_kind_of_failure_is_found_and_shrunk_to_its_page() {
    for (failure, told) in [
        ("error", "a page is missing"),
        ("panic", "a page is missing"),
        ("thread", &STORE_SOURCE.location(r#""thread" =>"#)),
        ("crash", "SIGABRT"),
        ("loss", "wrong count"),
    ] {
        let error = explore(false, failure, |it| it).await.unwrap_err();
        let sync = format!(
            r#"`fdatasync` of "db" at tests/support/src/disks/{}"#,
            STORE_SOURCE.location("sync_data")
        );
        says(
            error,
            &[
                &format!("{SECOND_COMMIT}, with 1 acknowledgement"),
                &sync,
                LOST_PAGE,
                told,
            ],
        );
    }
}

/// Calls `free` from the frame that then syncs. That leaves a return address into glibc's `free` in
/// an unused variable of `File::sync_all`, at a place from which the stack also unwinds to its
/// bottom.
#[remote]
#[allow(unsafe_code, reason = "`drop` would call `free` from a deeper frame")]
fn syncs_after_free() -> peer::Result {
    let file = File::create("db")?;
    file.write_all_at(&[1], 0)?;
    // SAFETY: the pointer comes from `malloc`, and is not used again.
    unsafe { libc::free(libc::malloc(PAGE)) };
    Ok(file.sync_all()?) // over a stale frame
}

#[peer_test]
async fn a_stale_return_address_is_not_taken_for_a_caller_of_a_sync() -> peer::Result {
    let node = ct_peer!({ disk: true }).await?;
    let workload = async |acks: Acks<()>| {
        node.call(syncs_after_free, ()).await?;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        state.start().await?;
        if state.acknowledged().is_empty() {
            Err("the sync is not complete".into())
        } else {
            Ok(())
        }
    };
    let error = Exploration::new(&node)
        .seed(1)
        .run(workload, check)
        .await
        .unwrap_err();
    let callee = if cfg!(target_arch = "x86_64") {
        " in `File::sync_all`"
    } else {
        ""
    };
    says(
        error,
        &[&format!(
            "{}:13{callee}\n",
            THIS_FILE.location("// over a stale frame")
        )],
    );
    Ok(())
}

#[peer_test]
async fn the_losses_of_a_replaced_file_are_told_from_those_of_its_successor() -> peer::Result {
    let shell = shell_after("put a 1; sync .; put b 2; sync b; mv b a").await;
    let check = async |state: CrashState<()>| {
        assert_ne!(list_files(state.directory()), "a= b=2");
        Ok(())
    };
    let workload = async |_| {
        run_script(&shell, "sync .").await;
        Ok(())
    };
    says(
        Exploration::new(&shell)
            .run(workload, check)
            .await
            .unwrap_err(),
        &[r#"the old "a" lost"#, &lost_rename("b", "a")],
    );
    Ok(())
}

#[peer_test]
async fn a_missing_last_sync_is_found_at_the_end_of_the_workload() {
    let check = async |state: CrashState<()>| {
        assert!(state.directory().join("b").exists() || state.acknowledged().is_empty());
        Ok(())
    };
    let error = explore_script("put a 1; sync a; mv a b", check)
        .await
        .unwrap_err();
    says(
        error,
        &["at the end of the workload", &lost_rename("a", "b")],
    );
}

#[peer_test]
async fn a_crash_that_the_check_ignores_is_a_finding() {
    let check = async |state: CrashState<()>| {
        state
            .start_with(StartOptions::new().program(("sh", ["-c", "[ -f a ] || kill -SEGV $$"])))
            .await?
            .gone()
            .await;
        Ok(())
    };
    says(
        explore_script("put a 1; sync a", check).await.unwrap_err(),
        &["SIGSEGV", r#"lost the creation of "a""#],
    );
}

#[peer_test]
async fn a_failure_that_does_not_repeat_still_fails() {
    let checks = Cell::new(0);
    let check = async |state: CrashState<()>| {
        assert!(state.directory().exists() && checks.replace(checks.get() + 1) != 1);
        Ok(())
    };
    says(
        explore_script("put a 1; sync a", check).await.unwrap_err(),
        &["passed when it was checked again"],
    );
}

#[peer_test]
async fn an_acknowledgement_during_its_sync_is_found() -> peer::Result {
    let shell = shell_after("put a 1").await;
    let workload = async |acks: Acks<()>| {
        shell.disk().hold_syncs().await?;
        shell.input("sync a\n")?;
        shell.disk().held().await?;
        acks.record(());
        Ok(shell.disk().step().await.map(drop)?)
    };
    let check = async |state: CrashState<()>| {
        assert!(list_files(state.directory()) == "a=1" || state.acknowledged().is_empty());
        Ok(())
    };
    says(
        Exploration::new(&shell)
            .run(workload, check)
            .await
            .unwrap_err(),
        &["sync 1 of 1, with 1 acknowledgement"],
    );
    Ok(())
}
