//! Tests that fail after they and their nodes have printed and waited.
#![expect(clippy::print_stdout, reason = "the output is the subject")]

use std::io::Write;

use peer::prelude::*;

#[remote]
fn log(line: String) {
    println!("{line}");
}

#[remote]
fn log_at_stop() {
    peer::node::on_stop(|| println!("stopping"));
}

#[remote]
fn leave() {
    peer::node::halt(3);
}

fn helper() {
    writeln!(peer::test_writer(), "ERROR from a helper").unwrap();
}

#[peer_test(nodes = 2)]
async fn prints_and_polls(cluster: Nodes) -> peer::Result {
    let extra = ct_peer!({ shutdown: Shutdown::Graceful(Duration::from_secs(30)) }).await?;
    let key = "k";
    write!(peer::test_writer(), "put {key}")?;
    writeln!(peer::test_writer(), " = {:>3}", 7)?;
    tokio::spawn(async move { writeln!(peer::test_writer(), "get {key} = 7") }).await??;
    helper();
    cluster[1].kill().await?;
    cluster[1].restart().await?;
    cluster[0]
        .call(
            log,
            (std::env::var("ECHO").unwrap_or_else(|_| "idle".into()),),
        )
        .await?;
    cluster[1]
        .call(
            log,
            ("2026-03-31T09:30:00.123456Z ERROR kv: no quorum".into(),),
        )
        .await?;
    extra.call(log_at_stop, ()).await?;
    let mut applied = [0, 0, 0, 1, 2].into_iter();
    eventually(peer::UNLIMITED, || {
        let applied = applied.next().unwrap();
        async move {
            if applied == 2 {
                Ok(())
            } else {
                Err(format!("applied {applied}"))
            }
        }
    })
    .await?;
    let error = cluster[1].call(leave, ()).await.unwrap_err();
    assert!(error.to_string().contains(&cluster[1].node()));
    Err(error.into())
}

#[peer_test(nodes = 2, retries = 1)]
async fn misses_a_barrier(nodes: Nodes) {
    nodes[0].call(log, ("idle".into(),)).await.unwrap();
    nodes[1].call(log, ("idle".into(),)).await.unwrap();
    barrier("loaded")
        .timeout(Duration::from_millis(1))
        .await
        .unwrap();
}
