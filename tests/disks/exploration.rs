//! The exploration of crash points, on a small store with planted bugs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use peer::exploration::{Acks, Coverage, CrashState, Exploration};
use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use support::outcomes::{ANY, lines_like};
use support::{DEADLINE, driven, run, says, wording};

use crate::shell::{self, after, list};

const PAGE: usize = 4096;

// A finding is only text, so its words must tell which crash state has failed.
const SECOND_COMMIT: &str = "sync 3 of 4";
const LOST_PAGE: &str = r#""db" lost page 5; kept pages 0, 4, 6"#;

fn lost_rename(old: &str, new: &str) -> String {
    format!("lost the rename of {old:?} to {new:?}")
}

/// Each commit writes three pages, and then its number into page 0.
#[remote]
fn commits(has_barrier: bool, acks: Acks<u8>) -> peer::Result {
    let file = File::create("db")?;
    file.set_len(10 * PAGE as u64).and(file.sync_all())?;
    for n in 1..=3 {
        file.write_all_at(&[n; 3 * PAGE], (3 * u64::from(n) - 2) * PAGE as u64)?;
        if has_barrier {
            file.sync_all()?;
        }
        file.write_all_at(&[n], 0)?;
        file.sync_data()?;
        acks.record(n);
    }
    Ok(())
}

/// Returns the number of commits. If the middle page of the second commit is missing, it fails in
/// the given way.
#[remote]
fn recover(failure: String) -> peer::Result<u8> {
    let bytes = fs::read("db").unwrap_or_default();
    let count = bytes.first().copied().unwrap_or(0);
    if count >= 2 && bytes[5 * PAGE] != 2 {
        match &*failure {
            "error" => Err("a page is missing")?,
            "panic" => panic!("a page is missing"),
            "thread" => drop(std::thread::spawn(|| panic!("a page is missing")).join()),
            "crash" => std::process::abort(),
            "hang" => loop {
                std::thread::park();
            },
            _ => return Ok(0),
        }
    }
    Ok(count)
}

async fn explore(
    has_barrier: bool,
    failure: &str,
    configure: fn(Exploration) -> Exploration,
) -> peer::Result<Coverage> {
    let node = ct_peer!({ disk: true }).await?;
    let workload = async |acks| Ok(node.call(commits, (has_barrier, acks)).await?);
    let check = async |state: CrashState<u8>| {
        let count = state
            .start()
            .await?
            .call(recover, (failure.to_owned(),))
            .timeout(DEADLINE)
            .await?;
        assert!(
            matches!(
                count.checked_sub(state.acknowledged().len() as u8),
                Some(0 | 1)
            ),
            "wrong count"
        );
        Ok(())
    };
    configure(
        Exploration::new(&node)
            .seed(1)
            .budget(DEADLINE)
            .check_timeout(DEADLINE),
    )
    .run(workload, check)
    .await
}

fn line_of(text: &str) -> String {
    format!(
        "exploration.rs:{}",
        1 + include_str!("exploration.rs")
            .lines()
            .position(|line| line.contains(text))
            .unwrap()
    )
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
        ("thread", &line_of(r#""thread" =>"#)),
        ("crash", "SIGABRT"),
        ("loss", "wrong count"),
    ] {
        let error = explore(false, failure, |it| it).await.unwrap_err();
        let sync = format!(
            r#"`fdatasync` of "db" at tests/disks/{}"#,
            line_of("sync_data")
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
            line_of("// over a stale frame")
        )],
    );
    Ok(())
}

#[peer_test]
#[ignore = "another test runs it"]
async fn hangs() -> peer::Result {
    explore(false, "hang", |it| it.check_timeout(Duration::from_secs(5)))
        .await
        .map(drop)
}

#[peer_test]
async fn a_hang_is_reported_with_its_line() {
    run(&mut driven!("hangs")).failed().says(&[
        SECOND_COMMIT,
        "did not end within",
        &line_of("thread::park"),
    ]);
}

#[peer_test]
#[ignore = "another test runs it"]
async fn fails() -> peer::Result {
    explore(std::env::var_os("FIXED").is_some(), "panic", |it| it)
        .await
        .map(drop)
}

#[peer_test]
async fn the_bundle_has_the_state_and_a_command_that_replays_it() -> peer::Result {
    // Without the variable of cargo, the command runs this executable directly.
    let failed = run(driven!("fails")
        .env_remove("CARGO_PKG_NAME")
        .env("PEER_DUMP_DIR", priv_dir()?))
    .failed();
    let replay = failed
        .stdout
        .lines()
        .find_map(|line| line.trim().strip_prefix("replay: "))
        .unwrap();
    // The workload does not run again, so its fix changes nothing.
    run(support::command("sh")
        .args(["-c", replay])
        .env("FIXED", "1")
        .env("PEER_DUMP_DIR", priv_dir()?))
    .failed()
    .says(&[LOST_PAGE, "a page is missing", "replayed"]);
    let saved = std::path::Path::new(replay.split(['=', ' ']).nth(1).unwrap().trim_matches('\''));
    let bytes = fs::read(saved.with_file_name("files/crash-state/db"))?;
    assert_eq!(
        Vec::from_iter(bytes.into_iter().step_by(PAGE)),
        [2, 1, 1, 1, 2, 0, 2, 0, 0, 0]
    );
    run(driven!("hangs").env("PEER_CRASH_STATE", saved))
        .failed()
        .says(&["belongs to the test `exploration::fails`"]);
    run(driven!("fails").env("FIXED", "1"))
        .passed()
        .says(&["checked 34 crash states of 7 syncs", "skipped 0"]);
    Ok(())
}

/// Explores a script, which is acknowledged as a whole.
async fn explore_script(
    script: &str,
    check: impl AsyncFn(CrashState<()>) -> peer::Result,
) -> peer::Result<Coverage> {
    let shell = after("true").await;
    let workload = async |acks: Acks<()>| {
        shell::run(&shell, script).await;
        acks.record(());
        Ok(())
    };
    Exploration::new(&shell).run(workload, check).await
}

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
async fn the_losses_of_a_replaced_file_are_told_from_those_of_its_successor() -> peer::Result {
    let shell = after("put a 1; sync .; put b 2; sync b; mv b a").await;
    let check = async |state: CrashState<()>| {
        assert_ne!(list(state.directory()), "a= b=2");
        Ok(())
    };
    let workload = async |_| {
        shell::run(&shell, "sync .").await;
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
async fn a_state_has_the_links_and_modes_of_its_files() -> peer::Result {
    let script = "mkdir d e; put d/a 1; ln d/a b; ln -s \"$(pwd -P)/b\" d/l; chmod 750 d .; sync";
    let check = async |state: CrashState<()>| {
        let shell = state.start().await?;
        if !state.acknowledged().is_empty() {
            shell::run(&shell, "put d/l 2; [ $(stat -c %a d) = 750 ]").await;
            assert_eq!(list(state.directory()), "b=12 d(a=12 l->./../b) e()");
        }
        Ok(())
    };
    explore_script(script, check).await.map(drop)
}

#[peer_test]
async fn a_program_that_names_its_directory_gets_each_state_there() -> peer::Result {
    let shell = after("true").await;
    shell
        .restart_with(shell.options().clone().env_var("DATA", shell.priv_dir()?))
        .await?;
    let workload = async |acks: Acks<()>| {
        shell::run(&shell, r#"put "$DATA/a" 1; sync a; put a 2; sync a"#).await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        shell.priv_dir()?;
        shell::run(
            &state.start().await?,
            r#"[ "$DATA" -ef . ]; put "$DATA/a" 3"#,
        )
        .await;
        assert_eq!(list(&shell.priv_dir()?), list(state.directory()));
        Ok(())
    };
    assert!(
        Exploration::new(&shell)
            .parallel(4)
            .run(workload, check)
            .await?
            .checked()
            > 4
    );
    assert_eq!(list(&shell.priv_dir()?), "a=12");
    Ok(())
}

#[peer_test]
async fn a_check_that_writes_into_the_directory_of_the_workload_is_told_so() {
    for (passes, result) in [
        (true, "cannot move the node's directory back"),
        (false, "a key is missing"),
    ] {
        let shell = after("true").await;
        let workload = async |_| {
            shell::run(&shell, "put a 1; sync a").await;
            Ok(())
        };
        let check = async |state: CrashState<()>| {
            fs::write(shell.priv_dir()?.join("b"), list(state.directory()))?;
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
        assert_eq!(list(aside.as_ref()), "a=1");
    }
}

#[peer_test]
async fn the_node_keeps_its_unsynced_changes_after_the_exploration() -> peer::Result {
    let shell = after("put ../shared 1; ln -s ../shared l; sync").await;
    let workload = async |acks: Acks<()>| {
        shell::run(&shell, "put a 1; sync a; mv a b").await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        fs::read(state.directory().join("l"))
            .map(drop)
            .map_err(Into::into)
    };
    Exploration::new(&shell).run(workload, check).await?;
    assert_eq!(shell::survivors(&shell).await, "a=1 l->../shared");
    Ok(())
}

/// Moves a file back and forth between two directories, while another thread syncs.
#[remote]
fn move_beside_syncs(acks: Acks<()>) -> peer::Result {
    let syncs = std::thread::spawn(|| (0..50).try_for_each(|_| File::open("log")?.sync_all()));
    while !syncs.is_finished() {
        fs::rename("p/x", "q/x").and_then(|()| fs::rename("q/x", "p/x"))?;
    }
    acks.record(());
    Ok(syncs.join().unwrap()?)
}

#[peer_test(nodes = 1, disks)]
async fn a_file_that_is_being_renamed_has_one_name_in_each_state(nodes: Nodes) -> peer::Result {
    let directory = nodes[0].priv_dir()?;
    ["p", "q"]
        .into_iter()
        .try_for_each(|name| fs::create_dir(directory.join(name)))?;
    ["p/x", "log"]
        .into_iter()
        .try_for_each(|name| fs::write(directory.join(name), "1"))?;
    nodes[0].disk().sync().await?;
    let workload = async |acks| {
        Ok(nodes[0]
            .call(move_beside_syncs, (acks,))
            .timeout(DEADLINE)
            .await?)
    };
    let check = async |state: CrashState<()>| {
        let left = list(state.directory());
        assert!(
            left == "log=1 p(x=1) q()" || left == "log=1 p() q(x=1)",
            "{left}"
        );
        Ok(())
    };
    Exploration::new(&nodes[0])
        .run(workload, check)
        .await
        .map(drop)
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
    let shell = after("put a 1").await;
    let workload = async |acks: Acks<()>| {
        shell.disk().hold_syncs().await?;
        shell.input("sync a\n")?;
        shell.disk().held().await?;
        acks.record(());
        Ok(shell.disk().step().await.map(drop)?)
    };
    let check = async |state: CrashState<()>| {
        assert!(list(state.directory()) == "a=1" || state.acknowledged().is_empty());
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

#[peer_test]
async fn a_file_that_was_truncated_and_written_again_can_be_empty() -> peer::Result {
    for (write, states) in [
        ("printf 2 >a", &["a=", "a=\0", "a=11", "a=2"][..]),
        ("printf 2 1<>a", &["a=11", "a=21"]),
    ] {
        let (shell, seen) = (
            after("put a 0; sync a; printf 11 >a; sync a").await,
            RefCell::new(BTreeSet::new()),
        );
        let workload = async |acks: Acks<()>| {
            shell::run(&shell, &format!("{write}; sync a")).await;
            acks.record(());
            Ok(())
        };
        let check = async |state: CrashState<()>| {
            seen.borrow_mut().insert(list(state.directory()));
            assert!(
                state.acknowledged().is_empty()
                    || list(state.directory()) == states[states.len() - 1]
            );
            Ok(())
        };
        Exploration::new(&shell).run(workload, check).await?;
        assert_eq!(Vec::from_iter(seen.take()), states);
    }
    Ok(())
}

/// Writes a counter to the start and then to the end of a file with `O_DSYNC`, while another thread
/// syncs.
#[remote]
fn count_synchronously(acks: Acks<u64>) -> peer::Result {
    fs::write("db", vec![0; 400_008])?;
    let file = File::options()
        .write(true)
        .custom_flags(libc::O_DSYNC)
        .open("db")?;
    let syncs = std::thread::spawn(|| (0..100).try_for_each(|_| File::open(".")?.sync_all()));
    for n in (1_u64..).take_while(|_| !syncs.is_finished()) {
        [0, 400_000]
            .into_iter()
            .try_for_each(|at| file.write_all_at(&n.to_le_bytes(), at))?;
        acks.record(n);
    }
    Ok(syncs.join().unwrap().and(file.sync_all())?)
}

#[peer_test(nodes = 1, disks)]
async fn synchronous_writes_keep_their_order(nodes: Nodes) -> peer::Result {
    let workload = async |acks| {
        Ok(nodes[0]
            .call(count_synchronously, (acks,))
            .timeout(DEADLINE)
            .await?)
    };
    let check = async |state: CrashState<u64>| {
        let bytes = fs::read(state.directory().join("db"))?;
        let [first, second] =
            [0, 400_000].map(|at| u64::from_le_bytes(*bytes[at..].first_chunk().unwrap()));
        assert!(
            first >= second && second >= state.acknowledged().len() as u64,
            "{first} and {second}"
        );
        Ok(())
    };
    Exploration::new(&nodes[0])
        .run(workload, check)
        .await
        .map(drop)
}

#[peer_test]
#[ignore = "another test runs it"]
async fn skips_a_state() -> peer::Result {
    let checks = Cell::new(0);
    let check = async |state: CrashState<()>| {
        if checks.replace(checks.get() + 1) != 1 {
            // A check may judge an exit status itself.
            assert_eq!(
                state
                    .start_with(StartOptions::new().program("false"))
                    .await?
                    .gone()
                    .await,
                Reason::Exited(1)
            );
        }
        Ok(())
    };
    explore_script("sync . .", check).await.map(drop)
}

#[peer_test]
async fn a_pass_with_skipped_states_says_so() {
    run(&mut driven!("skips_a_state"))
        .passed()
        .says(&["skipped crash states: 1, syncs without any check: 1"]);
}

#[peer_test]
#[ignore = "another test runs it"]
async fn writes_outside() -> peer::Result {
    fs::write(priv_dir()?.join("config"), "1")?;
    let other = after("true").await;
    let shell = after("true").await;
    let workload = async |acks: Acks<()>| {
        shell::run(&other, "put a 1").await;
        shell::run(
            &shell,
            "put a 1; sync a; mkdir ../store; put ../store/log 1",
        )
        .await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| Ok(state.start().await.map(drop)?);
    Exploration::new(&shell)
        .run(workload, check)
        .await
        .map(drop)
}

#[peer_test]
async fn a_pass_names_a_file_that_the_workload_wrote_outside() {
    run(&mut driven!("writes_outside"))
        .passed()
        .says(&[r#"/store/log", because that file changed outside"#]);
}

#[peer_test]
#[ignore = "another test runs it"]
async fn leaks_and_injects_in_vain() -> peer::Result {
    let check = async |state: CrashState<()>| {
        let shell = state.start().await?;
        shell.disk().fail_syncs().await?;
        shell::run(&shell, "setsid sleep 1000 &").await;
        shell.end_input()?;
        shell.gone().await;
        Ok(())
    };
    explore_script("sync .", check).await.map(drop)
}

#[peer_test]
async fn the_caveats_and_leaks_of_a_check_are_printed() {
    let text = run(&mut driven!("leaks_and_injects_in_vain"))
        .passed()
        .text();
    says(&text, &["in a check of the exploration"]);
    assert_ne!(
        lines_like(
            &text,
            WarningMessage::NoSync {
                node: ANY.into(),
                fault: ANY.into()
            }
        ),
        0,
        "{text}"
    );
    says(&text, &[wording::LEAKED]);
}

#[peer_test]
#[ignore = "another test runs it"]
async fn stores_a_password() -> peer::Result {
    let check = async |state: CrashState<()>| match fs::read(state.directory().join("db")) {
        Ok(bytes) if !bytes.is_empty() => Err("the check fails".into()),
        _ => Ok(()),
    };
    explore_script("echo $DB_PASSWORD >db; sync db .", check)
        .await
        .map(drop)
}

#[peer_test]
async fn the_replay_of_a_state_says_that_its_secrets_are_masked() {
    let folder = support::Folder::new();
    let mut first = support::dumps::dumping(driven!("stores_a_password"), &folder);
    run(first.env("DB_PASSWORD", "made-up-4711"))
        .failed()
        .says(&["secrets are masked"]);
    let [(bundle, _)] = support::dumps::bundles(&folder);
    let saved = fs::read(bundle.join("crash-state.bin")).unwrap();
    assert!(!String::from_utf8_lossy(&saved).contains("made-up"));

    run(driven!("stores_a_password").env("PEER_CRASH_STATE", bundle))
        .failed()
        .says(&["the check fails", "secrets are masked", "replayed"]);
}
