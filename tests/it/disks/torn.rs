//! Power losses that keep a part of the unsynced changes.

use std::collections::BTreeSet;
use std::fs;

use peer::PowerLoss;
use peer::prelude::*;
use support::disks::calls_program::{calls_script, compile_calls};
use support::disks::shell::{list_files, run_script, run_script_or_skip, shell_after};
use support::{run, says, under_main};

/// Runs a script in a new shell, and tears its disk. Returns the files that are left, and the loss.
async fn tear_after(script: &str, seed: u64) -> peer::Result<(String, PowerLoss)> {
    let shell = shell_after(script).await;
    shell.disk().tear(seed).await?;
    let loss = shell.power_off().await?;
    Ok((list_files(&shell.priv_dir()?), loss))
}

#[peer_test]
async fn names_lengths_and_pages_vary_separately() -> peer::Result {
    let script = "put config old; put safe 1; sync; put new new; mv new config";
    let mut seen = BTreeSet::new();
    for seed in 0..24 {
        let (left, loss) = tear_after(script, seed).await?;
        assert_eq!(loss.seed(), Some(seed));

        let description = match left.strip_suffix(" safe=1").unwrap() {
            "config=old" => r#"lost the replacement of "config" by a new file"#,
            "config=new" => r#""config" kept page 0; kept its growth from 0 to 3 bytes"#,
            "config=" => r#""config" lost page 0; lost its growth from 0 to 3 bytes"#,
            "config=\0\0\0" => r#""config" lost page 0; kept its growth"#,
            other => panic!("{other:?}"),
        };
        says(&loss, &[&format!("torn with seed {seed}"), description]);

        if !seen.contains(&left) {
            let (left_again, _) = tear_after(script, seed).await?;
            assert_eq!(left_again, left, "the same seed must leave the same files");
            seen.insert(left);
        }
    }
    assert_eq!(seen.len(), 4, "{seen:?}");
    Ok(())
}

#[peer_test]
async fn data_that_is_durable_without_a_sync_is_not_torn() -> peer::Result {
    let mut seen = BTreeSet::new();
    for seed in 0..10 {
        fs::write(priv_dir()?.join("old"), "2")?;
        let (left, _) = tear_after("printf 1 | dd of=a oflag=dsync; mv ../old b", seed).await?;
        seen.insert(left);
    }
    assert_eq!(Vec::from_iter(seen), ["a=1", "a=1 b=2"]);
    Ok(())
}

#[peer_test]
async fn a_file_with_shifted_data_is_kept_or_lost_as_a_whole() -> peer::Result {
    compile_calls();
    for mode in ["COLLAPSE_RANGE", "INSERT_RANGE"] {
        let mut seen = BTreeSet::new();
        for seed in 0..8 {
            let shell = shell_after("seq 4000 >a").await;
            // The script appends this word, and syncs.
            let synced = list_files(&shell.priv_dir()?) + "old";
            run_script_or_skip(&shell, &calls_script(mode)).await;
            run_script(&shell, "put a end").await;
            let written = list_files(&shell.priv_dir()?);

            shell.disk().tear(seed).await?;
            let loss = shell.power_off().await?;

            let left = list_files(&shell.priv_dir()?);
            if left == written {
                says(&loss, &["kept the shift of its data"]);
            } else {
                assert!(left == synced, "{mode}: {loss}");
                says(&loss, &["lost the shift of its data"]);
            }
            seen.insert(left);
        }
        assert_eq!(seen.len(), 2, "{mode}");
    }
    Ok(())
}

#[peer_test]
async fn a_test_that_has_torn_nothing_says_so() {
    run(&mut under_main!("heals_before_the_power_loss"))
        .passed()
        .says(&["nothing was torn"]);
}
