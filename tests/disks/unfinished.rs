//! A sync saves only what was written before it began, and only if it completes.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use peer::prelude::*;
use support::{driven, says};

use crate::shell::{after, attempt, run, run_or_skip, survivors};

/// A shell whose `sync` of `target` is held in the background.
async fn holding(before: &str, target: &str) -> peer::Result<Peer> {
    let shell = after(before).await;
    shell.disk().hold_syncs().await?;
    run(&shell, &format!("sync {target} 2>/dev/null &")).await;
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
            run(&shell, during).await;
            if completes {
                shell.disk().heal().await?;
            }
            assert_eq!(
                survivors(&shell).await,
                left,
                "{before}; sync {target} & {during}"
            );
        }
    }
    Ok(())
}

#[peer_test]
async fn a_step_completes_exactly_one_sync() -> peer::Result {
    let shell = after("true").await;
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
    assert_eq!(survivors(&shell).await, format!("a={}", "1".repeat(100)));
    Ok(())
}

#[peer_test]
async fn a_step_completes_the_oldest_sync() -> peer::Result {
    let shell = holding("put a 1", "a").await?;
    run(&shell, "put a 2; mv a b; sync b &").await;
    assert_eq!(
        [shell.disk().step().await?, shell.disk().held().await?],
        ["a", "b"].map(Path::new)
    );
    assert_eq!(survivors(&shell).await, "a=1");
    Ok(())
}

#[peer_test]
async fn a_sync_by_the_test_outlasts_a_held_sync() -> peer::Result {
    let shell = holding("put a 1", "a").await?;
    run(&shell, "put a 2").await;
    shell.disk().sync().await?;
    assert_eq!(survivors(&shell).await, "a=12");
    Ok(())
}

/// Overwrites two pages of `a`, fails their sync, runs `script`, and syncs. Returns the first byte
/// of each page after a power loss, and its report.
async fn after_dropped_pages(script: &str) -> peer::Result<(String, String)> {
    let page = "page() { printf $2 | dd of=a bs=4096 seek=$1 conv=notrunc; }";
    let shell = after(&format!(
        "{page}; page 0 o; page 1 o; page 2 o; sync a; page 0 x; page 1 x"
    ))
    .await;
    shell.disk().fail_syncs_and_drop_pages().await?;
    says(
        attempt(&shell, "sync a").await.unwrap_err(),
        &["Input/output error"],
    );
    shell.disk().heal().await?;
    shell.restart().await?;
    run(
        &shell,
        &format!("{page}; [ $(head -c 1 a) = x ]; {script}; sync a"),
    )
    .await;
    let loss = shell.power_off().await?.to_string();
    Ok((
        fs::read_to_string(shell.priv_dir()?.join("a"))?.replace('\0', ""),
        loss,
    ))
}

#[peer_test]
async fn a_later_sync_saves_a_dropped_page_only_if_it_was_written_again() -> peer::Result {
    let (left, loss) = after_dropped_pages("page 2 n; sync").await?;
    assert_eq!(left, "oon");
    says(loss, &["a failed sync had dropped pages 0-1"]);
    assert_eq!(after_dropped_pages("page 1 n").await?.0, "ono");
    // Only the page cache shows that the same bytes were written again.
    let sees_the_cache = attempt(
        &after("true").await,
        &format!("{} cachestat", crate::calls::script()),
    )
    .await
    .is_ok();
    let expected = if sees_the_cache { "oxo" } else { "ooo" };
    assert_eq!(after_dropped_pages("page 1 x").await?.0, expected);
    // `POSIX_FADV_DONTNEED` writes the page back, which clears its dirty flag.
    assert_eq!(
        after_dropped_pages("page 1 x; dd if=a iflag=nocache count=0")
            .await?
            .0,
        expected
    );
    Ok(())
}

#[peer_test]
async fn a_truncation_discards_dropped_pages_and_old_blocks() -> peer::Result {
    // The columns are the text of the failed sync, what follows it, and what survives the next
    // sync.
    for (text, retry, left) in [
        ("new", "printf new >a", "a=new"),
        ("new", "printf new >a; sync a; put a er", "a=newer"),
        ("new", "true", "a=\0\0\0"),
        ("old", "true", "a=\0\0\0"),
    ] {
        let shell = after(&format!("put a old; sync a; printf {text} >a")).await;
        shell.disk().fail_syncs_and_drop_pages().await?;
        says(
            attempt(&shell, "sync a").await.unwrap_err(),
            &["Input/output error"],
        );
        shell.disk().heal().await?;
        run(&shell, retry).await;
        // The kernel may write pages back at any time, which clears their dirty flags.
        File::open(shell.priv_dir()?.join("a"))?.sync_all()?;
        run(&shell, "sync a").await;
        assert_eq!(survivors(&shell).await, left, "{text}; {retry}");
    }
    Ok(())
}

#[peer_test]
async fn a_failed_sync_drops_no_synced_data_that_was_shifted() -> peer::Result {
    let calls = crate::calls::script();
    for mode in ["COLLAPSE_RANGE", "INSERT_RANGE"] {
        let shell = after("seq 4000 >a; sync a").await;
        run_or_skip(&shell, &format!("{calls} {mode}")).await;
        let written = crate::shell::list(&shell.priv_dir()?);
        shell.disk().fail_syncs_and_drop_pages().await?;
        says(
            attempt(&shell, "sync a").await.unwrap_err(),
            &["Input/output error"],
        );
        shell.disk().heal().await?;
        run(&shell, "sync a").await;
        assert!(survivors(&shell).await == written, "{mode}");
    }
    Ok(())
}

#[peer_test]
#[ignore = "another test runs it"]
async fn shifts_around_a_failed_sync() -> peer::Result {
    let shell = after("for file in a after unchanged; do seq 4000 >$file; done; sync").await;
    // Unlike the program `fallocate`, this script does not sync after its shift.
    run(
        &shell,
        &format!(
            "{} COLLAPSE_RANGE; mv a before; put after 1",
            crate::calls::script()
        ),
    )
    .await;
    shell.disk().fail_syncs_and_drop_pages().await?;
    says(
        attempt(&shell, "sync before after unchanged")
            .await
            .unwrap_err(),
        &["Input/output error"],
    );
    shell.disk().heal().await?;
    run(
        &shell,
        "for file in after unchanged; do fallocate --collapse-range -l 4K $file; done",
    )
    .await;
    Ok(())
}

#[peer_test]
async fn a_pass_says_that_a_shift_has_saved_the_pages_of_a_failed_sync() {
    let shell = after("seq 4000 >a").await;
    run_or_skip(&shell, "fallocate --collapse-range -l 4K a").await;

    let passed = support::run(&mut driven!("shifts_around_a_failed_sync")).passed();
    let told = format!("{}{}", passed.stdout, passed.stderr);
    says(&told, &[r#"no page of "before""#, r#"no page of "after""#]);
    assert!(!told.contains(r#"no page of "unchanged""#), "{told}");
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
    nodes[0]
        .wait_for_line("written")
        .timeout(support::DEADLINE)
        .await?;
    nodes[0].disk().step().await?;
    assert_eq!(nodes[0].power_off().await?.bytes(), 1);
    Ok(())
}
