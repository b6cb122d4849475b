//! An exploration finds planted bugs, and says which crash state shows them.

use std::cell::Cell;
use std::convert::identity;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use support::disks::shell::{explore_script, list_files, run_script, shell_after};
use support::disks::store::{
    LOST_PAGE, OnMissingPage, PAGE, SECOND_COMMIT, STORE_SOURCE, Store, explore_store,
};
use support::logging_server::shell_program;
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
    let coverage = explore_store(Store::Correct, OnMissingPage::Panic, identity).await?;
    assert_eq!(coverage.syncs(), 7);
    // The creation has 3 states, the two syncs of each commit have 8 and 2, and the end has 1.
    assert_eq!(coverage.checked(), 3 + 3 * (8 + 2) + 1);
    assert_eq!(coverage.skipped(), 0);

    let left: Vec<_> = fs::read_dir(priv_dir()?)?.collect();
    assert!(left.len() <= 3, "{left:?}");

    // Without torn states, the bug goes unnoticed.
    let one_state = |exploration: Exploration| exploration.states_per_sync(1);
    let coverage = explore_store(Store::WithoutBarrier, OnMissingPage::Panic, one_state).await?;
    says(coverage, &["limited the choice at 4 syncs"]);
    Ok(())
}

#[peer_test]
async fn each_kind_of_failure_is_found_and_shrunk_to_its_page() {
    let moment = format!("{SECOND_COMMIT}, with 1 acknowledgement");
    let sync = format!(
        r#"`fdatasync` of "db" at tests/support/src/disks/{}"#,
        STORE_SOURCE.location("sync_data")
    );
    let panic_in_thread = STORE_SOURCE.location("thread::spawn(|| panic!");

    for (on_missing_page, symptom) in [
        (OnMissingPage::ReturnError, "a page is missing"),
        (OnMissingPage::Panic, "a page is missing"),
        (OnMissingPage::PanicInThread, &panic_in_thread),
        (OnMissingPage::Abort, "SIGABRT"),
        (OnMissingPage::ForgetCommits, "wrong count"),
    ] {
        let result = explore_store(Store::WithoutBarrier, on_missing_page, identity).await;
        says(result.unwrap_err(), &[&moment, &sync, LOST_PAGE, symptom]);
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
            return Err("the sync is not complete".into());
        }
        Ok(())
    };
    let result = Exploration::new(&node).seed(1).run(workload, check).await;

    let line = THIS_FILE.location("// over a stale frame");
    let callee = if cfg!(target_arch = "x86_64") {
        " in `File::sync_all`"
    } else {
        ""
    };
    says(result.unwrap_err(), &[&format!("{line}:13{callee}\n")]);
    Ok(())
}

#[peer_test]
async fn the_losses_of_a_replaced_file_are_told_from_those_of_its_successor() {
    let shell = shell_after("put a 1; sync .; put b 2; sync b; mv b a").await;
    let workload = async |_| {
        run_script(&shell, "sync .").await;
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        assert_ne!(list_files(state.directory()), "a= b=2");
        Ok(())
    };

    let result = Exploration::new(&shell).run(workload, check).await;
    says(
        result.unwrap_err(),
        &[r#"the old "a" lost"#, &lost_rename("b", "a")],
    );
}

#[peer_test]
async fn a_missing_last_sync_is_found_at_the_end_of_the_workload() {
    let check = async |state: CrashState<()>| {
        let is_renamed = state.directory().join("b").exists();
        if !state.acknowledged().is_empty() {
            assert!(is_renamed);
        }
        Ok(())
    };

    let result = explore_script("put a 1; sync a; mv a b", check).await;
    says(
        result.unwrap_err(),
        &["at the end of the workload", &lost_rename("a", "b")],
    );
}

#[peer_test]
async fn a_crash_that_the_check_ignores_is_a_finding() {
    let check = async |state: CrashState<()>| {
        let options = shell_program("[ -f a ] || kill -SEGV $$");
        let program = state.start_with(options).await?;
        program.gone().await;
        Ok(())
    };

    let result = explore_script("put a 1; sync a", check).await;
    says(
        result.unwrap_err(),
        &["SIGSEGV", r#"lost the creation of "a""#],
    );
}

#[peer_test]
async fn a_failure_that_does_not_repeat_still_fails() {
    let checks = Cell::new(0);
    let check = async |state: CrashState<()>| {
        assert!(state.directory().exists());
        checks.set(checks.get() + 1);
        assert_ne!(checks.get(), 2, "only the second check fails");
        Ok(())
    };

    let result = explore_script("put a 1; sync a", check).await;
    says(result.unwrap_err(), &["passed when it was checked again"]);
}

#[peer_test]
async fn an_acknowledgement_during_its_sync_is_found() {
    let shell = shell_after("put a 1").await;
    let workload = async |acks: Acks<()>| {
        shell.disk().hold_syncs().await?;
        shell.input("sync a\n")?;
        shell.disk().held().await?;
        acks.record(());
        shell.disk().step().await?;
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        let files = list_files(state.directory());
        if !state.acknowledged().is_empty() {
            assert_eq!(files, "a=1");
        }
        Ok(())
    };

    let result = Exploration::new(&shell).run(workload, check).await;
    says(
        result.unwrap_err(),
        &["sync 1 of 1, with 1 acknowledgement"],
    );
}
