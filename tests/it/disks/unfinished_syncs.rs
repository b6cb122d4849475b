//! A sync saves only what was written before it began, and only if it completes.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;

use peer::prelude::*;
use support::disks::shell::{power_off_and_list, run_script, shell_after, start_shell};
use support::{DEADLINE, says};

/// Runs the script `before`, and then starts a `sync` of `target` that is held in the background.
async fn shell_with_a_held_sync(before: &str, target: &str) -> peer::Result<Peer> {
    let shell = shell_after(before).await;
    shell.disk().hold_syncs().await?;
    run_script(&shell, &format!("sync {target} 2>/dev/null &")).await;
    shell.disk().held().await?;
    Ok(shell)
}

/// Scripts that run before and during a held sync, and the files after a power loss.
#[derive(Debug)]
struct Case {
    before: &'static str,
    /// The arguments of `sync`.
    synced: &'static str,
    during: &'static str,
    if_completed: &'static str,
    if_unfinished: &'static str,
}

const CASES: &[Case] = &[
    Case {
        before: "put a 1",
        synced: "a",
        during: "put a 2",
        if_completed: "a=1",
        if_unfinished: "",
    },
    Case {
        before: "put a 1; sync a; put a 2",
        synced: "a",
        during: ": >a",
        if_completed: "a=12",
        if_unfinished: "a=1",
    },
    Case {
        before: "put a 1",
        synced: "a",
        during: "mv a b",
        if_completed: "a=1",
        if_unfinished: "",
    },
    Case {
        before: "put a 1",
        synced: "a",
        during: "rm a",
        if_completed: "a=1",
        if_unfinished: "",
    },
    Case {
        before: "put a 1; sync a; mv a b",
        synced: ".",
        during: "mv b c; put d 2",
        if_completed: "b=1",
        if_unfinished: "a=1",
    },
    Case {
        before: "put a 1; put b 2; sync a b; rm a",
        synced: ".",
        during: "rm b",
        if_completed: "b=2",
        if_unfinished: "a=1 b=2",
    },
    Case {
        before: "mkdir d; put d/a 1; sync d/a; rm -r d",
        synced: ".",
        during: "mkdir d",
        if_completed: "",
        if_unfinished: "d(a=1)",
    },
    Case {
        before: "mkdir d; put d/a 1",
        synced: "-f .",
        during: "put d/a 2; put b 3",
        if_completed: "d(a=1)",
        if_unfinished: "",
    },
    Case {
        before: "printf 1 | dd of=a oflag=sync; rm a",
        synced: ".",
        during: "true",
        if_completed: "",
        if_unfinished: "a=1",
    },
    Case {
        before: "put a 1; sync a; put a 2",
        synced: "a",
        during: "printf 3 | dd of=b oflag=sync",
        if_completed: "a=12 b=3",
        if_unfinished: "a=1 b=3",
    },
];

#[peer_test]
async fn changes_during_a_sync_are_not_saved() -> peer::Result {
    for case in CASES {
        let shell = shell_with_a_held_sync(case.before, case.synced).await?;
        run_script(&shell, case.during).await;
        shell.disk().heal().await?;
        let files = power_off_and_list(&shell).await;
        assert_eq!(files, case.if_completed, "{case:?}");

        let shell = shell_with_a_held_sync(case.before, case.synced).await?;
        run_script(&shell, case.during).await;
        let files = power_off_and_list(&shell).await;
        assert_eq!(files, case.if_unfinished, "{case:?}");
    }
    Ok(())
}

#[peer_test]
async fn a_step_completes_exactly_one_sync() -> peer::Result {
    let shell = start_shell().await;
    let error = shell.disk().step().await.unwrap_err();
    says(error, &["step", "`hold_syncs`"]);

    shell.disk().hold_syncs().await?;
    shell.input("while :; do put a 1; sync a; done\n")?;
    for _ in 0..100 {
        assert_eq!(shell.disk().step().await?, Path::new("a"));
    }

    shell.disk().held().await?;
    let expected = format!("a={}", "1".repeat(100));
    assert_eq!(power_off_and_list(&shell).await, expected);
    Ok(())
}

#[peer_test]
async fn a_step_completes_the_oldest_sync() -> peer::Result {
    let shell = shell_with_a_held_sync("put a 1", "a").await?;
    run_script(&shell, "put a 2; mv a b; sync b &").await;

    assert_eq!(shell.disk().step().await?, Path::new("a"));
    assert_eq!(shell.disk().held().await?, Path::new("b"));
    assert_eq!(power_off_and_list(&shell).await, "a=1");
    Ok(())
}

#[peer_test]
async fn a_sync_by_the_test_outlasts_a_held_sync() -> peer::Result {
    let shell = shell_with_a_held_sync("put a 1", "a").await?;
    run_script(&shell, "put a 2").await;
    shell.disk().sync().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=12");
    Ok(())
}

/// Overwrites the last byte of a large file as soon as another thread has entered its sync.
#[remote]
fn write_into_a_sync() -> peer::Result {
    const LENGTH: usize = 32 << 20;

    let file = File::create("a")?;
    file.write_all_at(&vec![1; LENGTH], 0)?;

    let current_call = fs::canonicalize("/proc/thread-self/syscall")?;
    let is_in_fsync = move || {
        let call = fs::read_to_string(&current_call).unwrap();
        call.starts_with(&format!("{} ", libc::SYS_fsync))
    };
    let writer = file.try_clone()?;
    thread::spawn(move || {
        while !is_in_fsync() {}
        writer.write_all_at(&[2], LENGTH as u64 - 1).unwrap();
        println!("written");
    });

    Ok(file.sync_all()?)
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
