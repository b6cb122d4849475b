//! Failed syncs that drop their pages, so that a later sync does not save them.

use std::fs::{self, File};

use peer::PowerLoss;
use peer::prelude::*;
use support::disks::calls_program::{calls_script, compile_calls};
use support::disks::shell::{
    assert_io_error, list_files, power_off_and_list, run_script, run_script_or_skip, shell_after,
    start_shell, try_script,
};
use support::{run, says, under_main};

/// Makes the sync of `a` fail and drop its pages, and then heals the disk.
async fn fail_one_sync(shell: &Peer) -> peer::Result {
    shell.disk().fail_syncs_and_drop_pages().await?;
    assert_io_error(shell, "sync a").await;
    Ok(shell.disk().heal().await?)
}

struct AfterPowerLoss {
    /// The first byte of each page.
    pages: String,
    loss: PowerLoss,
}

/// Syncs three pages with `o`, overwrites two of them with `x`, and fails their sync. Then it runs
/// `script`, syncs, and cuts the power. In the script, `page INDEX BYTE` writes to a page.
async fn after_dropped_pages(script: &str) -> peer::Result<AfterPowerLoss> {
    let page = "page() { printf $2 | dd of=a bs=4096 seek=$1 conv=notrunc; }";
    let prepare = format!("{page}; page 0 o; page 1 o; page 2 o; sync a; page 0 x; page 1 x");
    let shell = shell_after(&prepare).await;
    fail_one_sync(&shell).await?;

    shell.restart().await?;
    let retry = format!("{page}; [ $(head -c 1 a) = x ]; {script}; sync a");
    run_script(&shell, &retry).await;

    let loss = shell.power_off().await?;
    let pages = fs::read_to_string(shell.priv_dir()?.join("a"))?.replace('\0', "");
    Ok(AfterPowerLoss { pages, loss })
}

#[peer_test]
async fn a_later_sync_saves_a_dropped_page_only_if_it_was_written_again() -> peer::Result {
    let other_page = after_dropped_pages("page 2 n; sync").await?;
    assert_eq!(other_page.pages, "oon");
    says(other_page.loss, &["a failed sync had dropped pages 0-1"]);

    let new_bytes = after_dropped_pages("page 1 n").await?;
    assert_eq!(new_bytes.pages, "ono");

    // Only the page cache shows that the same bytes were written again.
    compile_calls();
    let shell = start_shell().await;
    let sees_the_cache = try_script(&shell, &calls_script("cachestat")).await.is_ok();
    let expected = if sees_the_cache { "oxo" } else { "ooo" };

    let same_bytes = after_dropped_pages("page 1 x").await?;
    assert_eq!(same_bytes.pages, expected);

    // `POSIX_FADV_DONTNEED` writes the page back, which clears its dirty flag.
    let evicted = after_dropped_pages("page 1 x; dd if=a iflag=nocache count=0").await?;
    assert_eq!(evicted.pages, expected);
    Ok(())
}

/// Truncates a synced file, writes `text`, and fails that sync. Then it runs the script `retry`,
/// syncs, and returns the files after a power loss.
async fn after_a_failed_rewrite(text: &str, retry: &str) -> peer::Result<String> {
    let shell = shell_after(&format!("put a old; sync a; printf {text} >a")).await;
    fail_one_sync(&shell).await?;

    run_script(&shell, retry).await;
    // The kernel may write pages back at any time, which clears their dirty flags.
    File::open(shell.priv_dir()?.join("a"))?.sync_all()?;
    run_script(&shell, "sync a").await;
    Ok(power_off_and_list(&shell).await)
}

#[peer_test]
async fn a_truncation_discards_dropped_pages_and_old_blocks() -> peer::Result {
    let rewrite = "printf new >a";
    assert_eq!(after_a_failed_rewrite("new", rewrite).await?, "a=new");

    let append = "printf new >a; sync a; put a er";
    assert_eq!(after_a_failed_rewrite("new", append).await?, "a=newer");

    assert_eq!(after_a_failed_rewrite("new", "true").await?, "a=\0\0\0");
    assert_eq!(after_a_failed_rewrite("old", "true").await?, "a=\0\0\0");
    Ok(())
}

#[peer_test]
async fn a_failed_sync_drops_no_synced_data_that_was_shifted() -> peer::Result {
    compile_calls();
    for mode in ["COLLAPSE_RANGE", "INSERT_RANGE"] {
        let shell = shell_after("seq 4000 >a; sync a").await;
        run_script_or_skip(&shell, &calls_script(mode)).await;
        let written = list_files(&shell.priv_dir()?);

        fail_one_sync(&shell).await?;
        run_script(&shell, "sync a").await;
        assert!(power_off_and_list(&shell).await == written, "{mode}");
    }
    Ok(())
}

#[peer_test]
async fn a_pass_says_that_a_shift_has_saved_the_pages_of_a_failed_sync() {
    let shell = shell_after("seq 4000 >a").await;
    run_script_or_skip(&shell, "fallocate --collapse-range -l 4K a").await;

    let text = run(&mut under_main!("shifts_around_a_failed_sync"))
        .passed()
        .text();
    says(&text, &[r#"no page of "before""#, r#"no page of "after""#]);
    assert!(!text.contains(r#"no page of "unchanged""#), "{text}");
}
