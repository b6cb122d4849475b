//! Failed syncs that drop their pages, so that a later sync does not save them.

use std::fs::{self, File};

use peer::prelude::*;
use support::disks::shell::{
    calls_script, list_files, power_off_and_list, run_script, run_script_or_skip, shell_after,
    try_script,
};
use support::{run, says, under_main};

/// Overwrites two pages of `a`, fails their sync, runs `script`, and syncs. Returns the first byte
/// of each page after a power loss, and its report.
async fn after_dropped_pages(script: &str) -> peer::Result<(String, String)> {
    let page = "page() { printf $2 | dd of=a bs=4096 seek=$1 conv=notrunc; }";
    let shell = shell_after(&format!(
        "{page}; page 0 o; page 1 o; page 2 o; sync a; page 0 x; page 1 x"
    ))
    .await;
    shell.disk().fail_syncs_and_drop_pages().await?;
    says(
        try_script(&shell, "sync a").await.unwrap_err(),
        &["Input/output error"],
    );
    shell.disk().heal().await?;
    shell.restart().await?;
    run_script(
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
    let sees_the_cache = try_script(
        &shell_after("true").await,
        &format!("{} cachestat", calls_script()),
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
        let shell = shell_after(&format!("put a old; sync a; printf {text} >a")).await;
        shell.disk().fail_syncs_and_drop_pages().await?;
        says(
            try_script(&shell, "sync a").await.unwrap_err(),
            &["Input/output error"],
        );
        shell.disk().heal().await?;
        run_script(&shell, retry).await;
        // The kernel may write pages back at any time, which clears their dirty flags.
        File::open(shell.priv_dir()?.join("a"))?.sync_all()?;
        run_script(&shell, "sync a").await;
        assert_eq!(power_off_and_list(&shell).await, left, "{text}; {retry}");
    }
    Ok(())
}

#[peer_test]
async fn a_failed_sync_drops_no_synced_data_that_was_shifted() -> peer::Result {
    let calls = calls_script();
    for mode in ["COLLAPSE_RANGE", "INSERT_RANGE"] {
        let shell = shell_after("seq 4000 >a; sync a").await;
        run_script_or_skip(&shell, &format!("{calls} {mode}")).await;
        let written = list_files(&shell.priv_dir()?);
        shell.disk().fail_syncs_and_drop_pages().await?;
        says(
            try_script(&shell, "sync a").await.unwrap_err(),
            &["Input/output error"],
        );
        shell.disk().heal().await?;
        run_script(&shell, "sync a").await;
        assert!(power_off_and_list(&shell).await == written, "{mode}");
    }
    Ok(())
}

#[peer_test]
async fn a_pass_says_that_a_shift_has_saved_the_pages_of_a_failed_sync() {
    let shell = shell_after("seq 4000 >a").await;
    run_script_or_skip(&shell, "fallocate --collapse-range -l 4K a").await;

    let passed = run(&mut under_main!("shifts_around_a_failed_sync")).passed();
    let told = format!("{}{}", passed.stdout, passed.stderr);
    says(&told, &[r#"no page of "before""#, r#"no page of "after""#]);
    assert!(!told.contains(r#"no page of "unchanged""#), "{told}");
}
