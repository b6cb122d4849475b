//! A small store with planted bugs, for the exploration of crash states.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use peer::exploration::{Acks, Coverage, CrashState, Exploration};
use peer::prelude::*;

use crate::{DEADLINE, EmbeddedSource};

/// This file, for the source locations in findings.
pub const STORE_SOURCE: EmbeddedSource = EmbeddedSource {
    path: "store.rs",
    text: include_str!("store.rs"),
};

pub const PAGE: usize = 4096;

// A finding is only text, so its words must tell which crash state has failed.
pub const SECOND_COMMIT: &str = "sync 3 of 4";

pub const LOST_PAGE: &str = r#""db" lost page 5; kept pages 0, 4, 6"#;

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

pub async fn explore(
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
