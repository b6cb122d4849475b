//! Syncs of large files and directories, which read all of them by default, and only a part with
//! `incremental_syncs`.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::thread;

use peer::prelude::*;
use support::DEADLINE;
use support::disks::calls_program::compile_calls;
use support::disks::shell::{run_script, run_script_or_skip, shell_options};

/// A shell with a file of 4 MiB that was synced often enough for incremental syncs to stop reading
/// all of it.
async fn with_large_file(is_incremental: bool) -> Peer {
    let shell = ct_peer!(shell_options().incremental_syncs(is_incremental))
        .await
        .unwrap();
    run_script(&shell, "head -c 4M /dev/urandom >a; sync a a a a a a a a").await;
    shell
}

/// A script that overwrites two pages in the middle of the file.
const OVERWRITE: &str = "dd if=/dev/urandom of=a bs=4096 seek=100 count=2 conv=notrunc";

/// Syncs the file, overwrites a part of it, and checks that a power loss leaves exactly the synced
/// bytes.
async fn assert_saved(shell: &Peer, what: &str) -> peer::Result {
    let path = shell.priv_dir()?.join("a");
    run_script(shell, "sync a").await;
    let synced = fs::read(&path)?;

    run_script(shell, "printf unsynced 1<>a").await;
    let loss = shell.power_off().await?;
    assert!(fs::read(&path)? == synced, "{what}: {loss}");
    Ok(())
}

#[peer_test]
async fn every_kind_of_change_to_a_large_file_is_saved() -> peer::Result {
    compile_calls();
    for script in [
        OVERWRITE,
        "put a 1",
        "../calls MS_ASYNC",
        "../calls spliced",
        &format!("{OVERWRITE}; ../calls DONTNEED"),
        "truncate -s 4000001 a; truncate -s 4M a",
        ": >a; truncate -s 4M a",
    ] {
        for is_incremental in [false, true] {
            let shell = with_large_file(is_incremental).await;
            run_script(&shell, script).await;
            assert_saved(&shell, &format!("{script}, incremental: {is_incremental}")).await?;
        }
    }
    Ok(())
}

#[peer_test]
async fn changes_that_only_some_file_systems_support_are_saved() -> peer::Result {
    compile_calls();
    for script in [
        "../calls F_SETFL",
        &format!("{OVERWRITE} oflag=direct"),
        "fallocate --punch-hole -o 5000 -l 50000 a",
        "../calls MADV_REMOVE",
        "fallocate --zero-range -o 5000 -l 50000 a",
        "fallocate --collapse-range -o 3600K -l 8K a",
    ] {
        for is_incremental in [false, true] {
            let shell = with_large_file(is_incremental).await;
            run_script_or_skip(&shell, script).await;
            assert_saved(&shell, &format!("{script}, incremental: {is_incremental}")).await?;
        }
    }
    Ok(())
}

#[peer_test]
async fn an_incremental_sync_saves_a_change_after_another_process_has_flushed_or_evicted_the_file()
-> peer::Result {
    for evicts in [false, true] {
        let shell = with_large_file(true).await;
        run_script(&shell, OVERWRITE).await;
        let file = File::open(shell.priv_dir()?.join("a"))?;
        file.sync_all()?;
        if evicts {
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
        assert_saved(&shell, &format!("evicts: {evicts}")).await?;
    }
    Ok(())
}

#[peer_test]
async fn by_default_a_change_is_saved_after_another_process_has_evicted_only_its_pages()
-> peer::Result {
    let shell = with_large_file(false).await;
    run_script(&shell, OVERWRITE).await;

    let file = File::open(shell.priv_dir()?.join("a"))?;
    file.sync_all()?;
    // The kernel evicts only whole groups of pages, so the range is wider than the write.
    let length = std::num::NonZero::new(1 << 19);
    rustix::fs::fadvise(&file, 0, length, rustix::fs::Advice::DontNeed)?;

    assert_saved(&shell, "after a partial eviction").await
}

#[peer_test]
async fn a_sync_of_a_large_directory_saves_its_changed_names() -> peer::Result {
    let script =
        "touch $(seq 1000); sync . . . . . . . .; mv 1 renamed; rm 2; touch new; sync .; rm 3";
    for is_incremental in [false, true] {
        let shell = ct_peer!(shell_options().incremental_syncs(is_incremental)).await?;
        run_script(&shell, script).await;
        shell.power_off().await?;

        let directory = shell.priv_dir()?;
        let survivors: Vec<_> = ["1", "renamed", "2", "new", "3"]
            .into_iter()
            .filter(|name| directory.join(name).exists())
            .collect();
        assert_eq!(
            survivors,
            ["renamed", "new", "3"],
            "incremental: {is_incremental}"
        );
    }
    Ok(())
}

/// Overwrites and appends in one thread, while another one syncs.
#[remote]
fn write_beside_syncs() -> peer::Result {
    const PAGE_SIZE: u64 = 4096;
    const PAGES: u64 = 16_384;
    // It is coprime to `PAGES`, so no page is overwritten twice, and a later write cannot make up
    // for a missed one.
    const STRIDE: u64 = 7919;

    let file = File::create("a")?;
    let initial_length = PAGES * PAGE_SIZE;
    file.write_all_at(&vec![1; initial_length as usize], 0)?;

    thread::scope(|threads| {
        let syncs = threads.spawn(|| -> io::Result<()> {
            for _ in 0..40 {
                file.sync_data()?;
            }
            Ok(())
        });

        for n in 0..PAGES {
            if syncs.is_finished() {
                break;
            }
            let page = n * STRIDE % PAGES;
            file.write_all_at(b"x", page * PAGE_SIZE)?;
            file.write_all_at(b"y", initial_length + n)?;
            #[expect(
                clippy::disallowed_methods,
                reason = "it spreads the writes over the syncs"
            )]
            thread::sleep(Duration::from_micros(200));
        }

        syncs.join().unwrap()?;
        Ok(file.sync_data()?)
    })
}

#[peer_test(nodes = 1, incremental_syncs)]
async fn writes_during_the_syncs_of_a_large_file_are_saved_by_the_next_one(
    incremental: Nodes,
) -> peer::Result {
    for node in [&incremental[0], &ct_peer!({ disk: true }).await?] {
        node.call(write_beside_syncs, ())
            .timeout(peer::UNLIMITED)
            .await?;
        let loss = node.power_off().await?;
        assert!(loss.files().is_empty(), "{loss}");
    }
    Ok(())
}

/// Links many synced files into a directory, syncs only that directory, and removes it.
#[remote]
fn checkpoint(files: u32) -> peer::Result {
    fs::create_dir("checkpoint")?;
    for number in 0..files {
        let name = number.to_string();
        fs::write(&name, &name)?;
        File::open(&name)?.sync_all()?;
        fs::hard_link(&name, format!("checkpoint/{name}"))?;
    }

    File::open("checkpoint")?.sync_all()?;
    Ok(fs::remove_dir_all("checkpoint")?)
}

#[peer_test(nodes = 1, disks)]
async fn a_thousand_hard_links_are_saved_by_one_sync(nodes: Nodes) -> peer::Result {
    nodes[0].call(checkpoint, (1000,)).timeout(DEADLINE).await?;
    nodes[0].power_off().await?;
    let directory = nodes[0].priv_dir()?.join("checkpoint");
    for name in (0..1000).map(|number| number.to_string()) {
        assert_eq!(fs::read_to_string(directory.join(&name))?, name);
    }
    Ok(())
}
