//! What the crash states contain, and where a check finds them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use support::DEADLINE;
use support::disks::shell::{
    explore_script, list_files, power_off_and_list, run_script, shell_after,
};

#[peer_test]
async fn a_state_has_the_links_and_modes_of_its_files() -> peer::Result {
    let script = "mkdir d e; put d/a 1; ln d/a b; ln -s \"$(pwd -P)/b\" d/l; chmod 750 d .; sync";
    let check = async |state: CrashState<()>| {
        let shell = state.start().await?;
        if !state.acknowledged().is_empty() {
            run_script(&shell, "put d/l 2; [ $(stat -c %a d) = 750 ]").await;
            assert_eq!(list_files(state.directory()), "b=12 d(a=12 l->./../b) e()");
        }
        Ok(())
    };
    explore_script(script, check).await.map(drop)
}

#[peer_test]
async fn a_program_that_names_its_directory_gets_each_state_there() -> peer::Result {
    let shell = shell_after("true").await;
    shell
        .restart_with(shell.options().clone().env_var("DATA", shell.priv_dir()?))
        .await?;
    let workload = async |acks: Acks<()>| {
        run_script(&shell, r#"put "$DATA/a" 1; sync a; put a 2; sync a"#).await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        shell.priv_dir()?;
        run_script(
            &state.start().await?,
            r#"[ "$DATA" -ef . ]; put "$DATA/a" 3"#,
        )
        .await;
        assert_eq!(
            list_files(&shell.priv_dir()?),
            list_files(state.directory())
        );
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
    assert_eq!(list_files(&shell.priv_dir()?), "a=12");
    Ok(())
}

#[peer_test]
async fn the_node_keeps_its_unsynced_changes_after_the_exploration() -> peer::Result {
    let shell = shell_after("put ../shared 1; ln -s ../shared l; sync").await;
    let workload = async |acks: Acks<()>| {
        run_script(&shell, "put a 1; sync a; mv a b").await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        fs::read(state.directory().join("l"))
            .map(drop)
            .map_err(Into::into)
    };
    Exploration::new(&shell).run(workload, check).await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1 l->../shared");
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
        let left = list_files(state.directory());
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
async fn a_file_that_was_truncated_and_written_again_can_be_empty() -> peer::Result {
    for (write, states) in [
        ("printf 2 >a", &["a=", "a=\0", "a=11", "a=2"][..]),
        ("printf 2 1<>a", &["a=11", "a=21"]),
    ] {
        let (shell, seen) = (
            shell_after("put a 0; sync a; printf 11 >a; sync a").await,
            RefCell::new(BTreeSet::new()),
        );
        let workload = async |acks: Acks<()>| {
            run_script(&shell, &format!("{write}; sync a")).await;
            acks.record(());
            Ok(())
        };
        let check = async |state: CrashState<()>| {
            seen.borrow_mut().insert(list_files(state.directory()));
            assert!(
                state.acknowledged().is_empty()
                    || list_files(state.directory()) == states[states.len() - 1]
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
