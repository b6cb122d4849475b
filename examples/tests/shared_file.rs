//! Processes compete for a file.

use std::fs::{self, File};
use std::path::PathBuf;

use peer::ErrorKind;
use peer::prelude::*;

/// The library under test: a lock that exists as long as its file does.
struct LockFile(PathBuf);

impl Drop for LockFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

async fn lock(path: PathBuf) -> peer::Result<LockFile> {
    File::create_new(&path)?;
    Ok(LockFile(path))
}

#[peer_test(nodes = 2)]
async fn only_one_process_has_the_lock(nodes: Nodes) -> peer::Result {
    let path = priv_dir()?.join("store.lock");

    let first = nodes[0].hold(path.clone(), lock).await?;
    let refused = nodes[1].hold(path.clone(), lock).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Returned);

    drop(first);
    let locks = nodes
        .try_hold_all(path, async |_, path| lock(path).await)
        .await;
    assert_eq!(locks.iter().flatten().count(), 1);
    let mut errors = locks.iter().filter_map(|lock| lock.as_ref().err());
    assert!(errors.all(|error| error.kind() == ErrorKind::Returned));
    Ok(())
}

#[peer_test(nodes = 2)]
async fn a_kill_leaves_the_lock_behind(nodes: Nodes) -> peer::Result {
    let path = priv_dir()?.join("store.lock");
    let held = nodes[0].hold(path.clone(), lock).await?;

    let work = held.with((), async |lock, ()| {
        loop {
            fs::write(&lock.0, "in use").unwrap();
        }
    });
    let working = work.begin().await?;
    nodes[0].kill().await?;
    assert_eq!(working.await.unwrap_err().kind(), ErrorKind::NoConnection);

    let refused = nodes[1].hold(path, lock).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Returned);
    Ok(())
}
