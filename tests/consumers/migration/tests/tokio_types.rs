//! A node whose tasks use each type of tokio that a report reads. `.ci/installs lowest` runs it
//! with the oldest tokio.
#![cfg(target_os = "linux")]

mod support;

use std::future::pending;
use std::process::Command;
use std::sync::Arc;

use peer::prelude::*;
use tokio::io::AsyncRead;
use tokio::sync::{Barrier, Mutex, Notify, RwLock, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;

async fn transfer(accounts: Arc<([Mutex<u64>; 2], Barrier)>, from: usize) {
    let source = accounts.0[from].lock().await;
    accounts.1.wait().await;
    *accounts.0[1 - from].lock().await += *source;
}

async fn hold_everything(_socket: impl AsyncRead) {
    let (lock, semaphore, notify) = (
        Arc::new(RwLock::new(0)),
        Arc::new(Semaphore::new(1)),
        Notify::new(),
    );
    let _held = (
        lock.read().await,
        lock.clone().read_owned().await,
        semaphore.clone().acquire_owned().await,
    );
    let ((full, _unread), (_sender, mut empty)) =
        (mpsc::channel(1), mpsc::unbounded_channel::<u8>());
    let ((_replier, reply), mut children) = (oneshot::channel::<()>(), JoinSet::new());
    full.send(1_u64).await.unwrap();
    children.spawn(pending::<()>());
    let _never = tokio::join!(
        lock.write(),
        semaphore.acquire(),
        notify.notified(),
        full.send(2),
        full.reserve(),
        empty.recv(),
        reply,
        children.join_next(),
        tokio::spawn(pending::<()>()),
        tokio::time::timeout(Duration::from_secs(600), pending::<()>()),
    );
}

#[remote]
async fn get_stuck() {
    let accounts = Arc::new(([Mutex::new(0), Mutex::new(0)], Barrier::new(2)));
    let _transfers = [0, 1].map(|from| tokio::spawn(transfer(accounts.clone(), from)));
    let (socket, _other) = tokio::net::UnixStream::pair().unwrap();
    hold_everything(socket).await;
}

#[peer_test(nodes = 1)]
#[ignore = "run by the test below"]
async fn stuck(nodes: Nodes) -> peer::Result {
    Ok(nodes[0]
        .call(get_stuck, ())
        .timeout(Duration::from_secs(2))
        .await?)
}

#[test]
fn a_report_recognises_every_type() {
    let folder = priv_dir().unwrap();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "stuck"])
        .env_clear()
        .env("XDG_RUNTIME_DIR", &folder)
        .env("PEER_DUMP_DIR", &folder)
        .output()
        .unwrap();
    let report = String::from_utf8(output.stdout).unwrap();

    // No node crashes, so the proof is that of a deadlock.
    let summary = support::bundle_files(&folder, "summary.json").concat();
    assert!(support::has_proof(&summary), "{report}");
    assert!(!report.contains(support::UNRECOGNISED), "{report}");
}
