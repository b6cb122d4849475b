//! What the crash states contain, and where a check finds them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::thread;

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use support::DEADLINE;
use support::disks::shell::{
    explore_script, list_files, power_off_and_list, run_script, shell_after, start_shell,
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
    explore_script(script, check).await?;
    Ok(())
}

#[peer_test]
async fn a_program_that_names_its_directory_gets_each_state_there() -> peer::Result {
    let shell = start_shell().await;
    let options = shell.options().clone().env_var("DATA", shell.priv_dir()?);
    shell.restart_with(options).await?;

    let workload = async |acks: Acks<()>| {
        run_script(&shell, r#"put "$DATA/a" 1; sync a; put a 2; sync a"#).await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        shell.priv_dir()?;
        let restarted = state.start().await?;
        run_script(&restarted, r#"[ "$DATA" -ef . ]; put "$DATA/a" 3"#).await;
        assert_eq!(
            list_files(&shell.priv_dir()?),
            list_files(state.directory())
        );
        Ok(())
    };

    let coverage = Exploration::new(&shell)
        .parallel(4)
        .run(workload, check)
        .await?;
    assert!(coverage.checked() > 4, "{coverage}");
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
        fs::read(state.directory().join("l"))?;
        Ok(())
    };

    Exploration::new(&shell).run(workload, check).await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1 l->../shared");
    Ok(())
}

fn sync_repeatedly(path: &str, times: u32) -> io::Result<()> {
    for _ in 0..times {
        File::open(path)?.sync_all()?;
    }
    Ok(())
}

/// Moves a file back and forth between two directories, while another thread syncs.
#[remote]
fn move_beside_syncs(acks: Acks<()>) -> peer::Result {
    let syncs = thread::spawn(|| sync_repeatedly("log", 50));
    while !syncs.is_finished() {
        fs::rename("p/x", "q/x")?;
        fs::rename("q/x", "p/x")?;
    }
    acks.record(());
    Ok(syncs.join().unwrap()?)
}

#[peer_test(nodes = 1, disks)]
async fn a_file_that_is_being_renamed_has_one_name_in_each_state(nodes: Nodes) -> peer::Result {
    let directory = nodes[0].priv_dir()?;
    fs::create_dir(directory.join("p"))?;
    fs::create_dir(directory.join("q"))?;
    fs::write(directory.join("p/x"), "1")?;
    fs::write(directory.join("log"), "1")?;
    nodes[0].disk().sync().await?;

    let workload = async |acks| {
        let call = nodes[0].call(move_beside_syncs, (acks,));
        Ok(call.timeout(DEADLINE).await?)
    };
    let check = async |state: CrashState<()>| {
        let files = list_files(state.directory());
        let possible = ["log=1 p(x=1) q()", "log=1 p() q(x=1)"];
        assert!(possible.contains(&files.as_str()), "{files}");
        Ok(())
    };
    Exploration::new(&nodes[0]).run(workload, check).await?;
    Ok(())
}

/// Explores a write to a file with the synced text `11`, and its sync. Returns all states, sorted.
async fn states_of_write(write: &str, after_sync: &str) -> peer::Result<Vec<String>> {
    let shell = shell_after("put a 0; sync a; printf 11 >a; sync a").await;
    let seen = RefCell::new(BTreeSet::new());
    let workload = async |acks: Acks<()>| {
        run_script(&shell, &format!("{write}; sync a")).await;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| {
        let files = list_files(state.directory());
        if !state.acknowledged().is_empty() {
            assert_eq!(files, after_sync);
        }
        seen.borrow_mut().insert(files);
        Ok(())
    };

    Exploration::new(&shell).run(workload, check).await?;
    Ok(Vec::from_iter(seen.take()))
}

#[peer_test]
async fn a_file_that_was_truncated_and_written_again_can_be_empty() -> peer::Result {
    let with_truncation = states_of_write("printf 2 >a", "a=2").await?;
    assert_eq!(with_truncation, ["a=", "a=\0", "a=11", "a=2"]);

    let in_place = states_of_write("printf 2 1<>a", "a=21").await?;
    assert_eq!(in_place, ["a=11", "a=21"]);
    Ok(())
}

/// The offset of the second copy of the counter. The first one is at the start of the file.
const SECOND_COPY: usize = 400_000;

/// Writes a counter to the start and then to the end of a file with `O_DSYNC`, while another thread
/// syncs.
#[remote]
fn count_synchronously(acks: Acks<u64>) -> peer::Result {
    fs::write("db", vec![0; SECOND_COPY + size_of::<u64>()])?;
    let file = File::options()
        .write(true)
        .custom_flags(libc::O_DSYNC)
        .open("db")?;

    let syncs = thread::spawn(|| sync_repeatedly(".", 100));
    let mut counter = 0_u64;
    while !syncs.is_finished() {
        counter += 1;
        file.write_all_at(&counter.to_le_bytes(), 0)?;
        file.write_all_at(&counter.to_le_bytes(), SECOND_COPY as u64)?;
        acks.record(counter);
    }

    syncs.join().unwrap()?;
    Ok(file.sync_all()?)
}

#[peer_test(nodes = 1, disks)]
async fn synchronous_writes_keep_their_order(nodes: Nodes) -> peer::Result {
    let workload = async |acks| {
        let call = nodes[0].call(count_synchronously, (acks,));
        Ok(call.timeout(DEADLINE).await?)
    };
    let check = async |state: CrashState<u64>| {
        let bytes = fs::read(state.directory().join("db"))?;
        let counter_at =
            |offset: usize| u64::from_le_bytes(*bytes[offset..].first_chunk().unwrap());
        let first = counter_at(0);
        let second = counter_at(SECOND_COPY);
        let acknowledged = state.acknowledged().len() as u64;

        assert!(first >= second, "{second} has overtaken {first}");
        assert!(
            second >= acknowledged,
            "{second} is older than {acknowledged}"
        );
        Ok(())
    };
    Exploration::new(&nodes[0]).run(workload, check).await?;
    Ok(())
}
