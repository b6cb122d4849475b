//! A sync saves only what was written before it began, and only if it completes.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use peer::prelude::*;
use support::disks::shell::{power_off_and_list, run_script, shell_after};
use support::{DEADLINE, says};

/// A shell whose `sync` of `target` is held in the background.
async fn holding(before: &str, target: &str) -> peer::Result<Peer> {
    let shell = shell_after(before).await;
    shell.disk().hold_syncs().await?;
    run_script(&shell, &format!("sync {target} 2>/dev/null &")).await;
    shell.disk().held().await?;
    Ok(shell)
}

#[peer_test]
async fn changes_during_a_sync_are_not_saved() -> peer::Result {
    // The last two columns are what survives if the sync completes, and if it does not.
    for (before, target, during, completed, unfinished) in [
        ("put a 1", "a", "put a 2", "a=1", ""),
        ("put a 1; sync a; put a 2", "a", ": >a", "a=12", "a=1"),
        ("put a 1", "a", "mv a b", "a=1", ""),
        ("put a 1", "a", "rm a", "a=1", ""),
        (
            "put a 1; sync a; mv a b",
            ".",
            "mv b c; put d 2",
            "b=1",
            "a=1",
        ),
        (
            "put a 1; put b 2; sync a b; rm a",
            ".",
            "rm b",
            "b=2",
            "a=1 b=2",
        ),
        (
            "mkdir d; put d/a 1; sync d/a; rm -r d",
            ".",
            "mkdir d",
            "",
            "d(a=1)",
        ),
        (
            "mkdir d; put d/a 1",
            "-f .",
            "put d/a 2; put b 3",
            "d(a=1)",
            "",
        ),
        (
            "printf 1 | dd of=a oflag=sync; rm a",
            ".",
            "true",
            "",
            "a=1",
        ),
        (
            "put a 1; sync a; put a 2",
            "a",
            "printf 3 | dd of=b oflag=sync",
            "a=12 b=3",
            "a=1 b=3",
        ),
    ] {
        for (completes, left) in [(true, completed), (false, unfinished)] {
            let shell = holding(before, target).await?;
            run_script(&shell, during).await;
            if completes {
                shell.disk().heal().await?;
            }
            assert_eq!(
                power_off_and_list(&shell).await,
                left,
                "{before}; sync {target} & {during}"
            );
        }
    }
    Ok(())
}

#[peer_test]
async fn a_step_completes_exactly_one_sync() -> peer::Result {
    let shell = shell_after("true").await;
    says(
        shell.disk().step().await.unwrap_err(),
        &["step", "`hold_syncs`"],
    );
    shell.disk().hold_syncs().await?;
    shell.input("while :; do put a 1; sync a; done\n")?;
    for _ in 0..100 {
        assert_eq!(shell.disk().step().await?, Path::new("a"));
    }
    shell.disk().held().await?;
    assert_eq!(
        power_off_and_list(&shell).await,
        format!("a={}", "1".repeat(100))
    );
    Ok(())
}

#[peer_test]
async fn a_step_completes_the_oldest_sync() -> peer::Result {
    let shell = holding("put a 1", "a").await?;
    run_script(&shell, "put a 2; mv a b; sync b &").await;
    assert_eq!(
        [shell.disk().step().await?, shell.disk().held().await?],
        ["a", "b"].map(Path::new)
    );
    assert_eq!(power_off_and_list(&shell).await, "a=1");
    Ok(())
}

#[peer_test]
async fn a_sync_by_the_test_outlasts_a_held_sync() -> peer::Result {
    let shell = holding("put a 1", "a").await?;
    run_script(&shell, "put a 2").await;
    shell.disk().sync().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=12");
    Ok(())
}

/// Overwrites the last byte of a large file as soon as another thread has entered its sync.
#[remote]
fn write_into_a_sync() -> peer::Result {
    let file = File::create("a")?;
    file.write_all_at(&vec![1; 32 << 20], 0)?;
    let (call, syncing) = (
        fs::canonicalize("/proc/thread-self/syscall")?,
        file.try_clone()?,
    );
    std::thread::spawn(move || {
        while !fs::read_to_string(&call)
            .unwrap()
            .starts_with(&format!("{} ", libc::SYS_fsync))
        {}
        file.write_all_at(&[2], (32 << 20) - 1).unwrap();
        println!("written");
    });
    Ok(syncing.sync_all()?)
}

#[peer_test(nodes = 1, disks, fillable)]
async fn with_fillable_a_write_just_after_the_start_of_a_sync_is_not_saved(
    nodes: Nodes,
) -> peer::Result {
    nodes[0].disk().hold_syncs().await?;
    nodes[0].cast(write_into_a_sync, ());
    nodes[0].wait_for_line("written").timeout(DEADLINE).await?;
    nodes[0].disk().step().await?;
    assert_eq!(nodes[0].power_off().await?.bytes(), 1);
    Ok(())
}
