//! A small store with a planted bug, for the exploration of crash states.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::thread;

use peer::exploration::{Acks, Coverage, CrashState, Exploration};
use peer::prelude::*;
use serde::{Deserialize, Serialize};

use crate::{DEADLINE, EmbeddedSource};

/// This file, for the source locations in findings.
pub const STORE_SOURCE: EmbeddedSource = EmbeddedSource {
    path: "store.rs",
    text: include_str!("store.rs"),
};

pub const PAGE: usize = 4096;

/// How a finding names the sync at which the planted bug shows. A finding is only text.
pub const SECOND_COMMIT: &str = "sync 3 of 4";

/// How a finding names the crash state in which the planted bug shows.
pub const LOST_PAGE: &str = r#""db" lost page 5; kept pages 0, 4, 6"#;

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Store {
    Correct,
    /// A commit does not sync its pages before it writes its number.
    WithoutBarrier,
}

/// What the recovery does if the middle page of the second commit is missing.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum OnMissingPage {
    ReturnError,
    Panic,
    PanicInThread,
    Abort,
    Hang,
    ForgetCommits,
}

/// Each commit writes three pages, and then its number into page 0.
#[remote]
fn commits(store: Store, acks: Acks<u8>) -> peer::Result {
    let file = File::create("db")?;
    file.set_len(10 * PAGE as u64)?;
    file.sync_all()?;

    for number in 1..=3 {
        let first_page = 3 * u64::from(number) - 2;
        file.write_all_at(&[number; 3 * PAGE], first_page * PAGE as u64)?;
        if store == Store::Correct {
            file.sync_all()?;
        }

        file.write_all_at(&[number], 0)?;
        file.sync_data()?;
        acks.record(number);
    }
    Ok(())
}

/// Returns the number of commits.
#[remote]
fn recover(on_missing_page: OnMissingPage) -> peer::Result<u8> {
    let bytes = fs::read("db").unwrap_or_default();
    let count = bytes.first().copied().unwrap_or(0);
    let is_page_missing = count >= 2 && bytes[5 * PAGE] != 2;
    if !is_page_missing {
        return Ok(count);
    }

    match on_missing_page {
        OnMissingPage::ReturnError => Err("a page is missing".into()),
        OnMissingPage::Panic => panic!("a page is missing"),
        OnMissingPage::PanicInThread => {
            let _ = thread::spawn(|| panic!("a page is missing")).join();
            Ok(count)
        }
        OnMissingPage::Abort => std::process::abort(),
        OnMissingPage::Hang => loop {
            thread::park();
        },
        OnMissingPage::ForgetCommits => Ok(0),
    }
}

/// Explores three commits, and checks that each crash state has those that were acknowledged.
pub async fn explore_store(
    store: Store,
    on_missing_page: OnMissingPage,
    configure: fn(Exploration) -> Exploration,
) -> peer::Result<Coverage> {
    let node = ct_peer!({ disk: true }).await?;
    let workload = async |acks| Ok(node.call(commits, (store, acks)).await?);
    let check = async |state: CrashState<u8>| {
        let restarted = state.start().await?;
        let recovery = restarted.call(recover, (on_missing_page,));
        let count = usize::from(recovery.timeout(DEADLINE).await?);

        // One more commit may be durable, but not yet acknowledged.
        let acknowledged = state.acknowledged().len();
        assert!(
            (acknowledged..=acknowledged + 1).contains(&count),
            "wrong count"
        );
        Ok(())
    };

    let exploration = Exploration::new(&node)
        .seed(1)
        .budget(DEADLINE)
        .check_timeout(DEADLINE);
    configure(exploration).run(workload, check).await
}
