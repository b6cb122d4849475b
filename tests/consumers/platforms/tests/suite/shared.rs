//! The stop of shared servers after a run.

use std::process::Stdio;

use peer::prelude::*;

use crate::child;

/// Starts a server whose stop takes `work` seconds.
async fn start(name: &str, work: u32) {
    let script = format!(
        r#"trap 'sleep {work}; echo stop {name} >>"$RECORD"; exit 0' TERM
        echo start {name} >>"$RECORD"; echo start; while :; do sleep 0.05; done"#
    );
    let server = ct_peer!({ program: "sh", args: ["-c", script], ready: Ready::Line("start") });
    server.await.unwrap();
}

#[peer::shared]
async fn database() {
    start("database", 0).await;
}

#[peer::shared]
async fn service() {
    database().await;
    start("service", 1).await;
}

#[peer_test]
#[ignore = "runs for another test"]
async fn uses_the_service() {
    service().await;
}

#[peer_test]
async fn servers_stop_in_reverse_order_before_those_of_the_next_run_start() -> peer::Result {
    let record = priv_dir()?.join("record");
    for _ in 0..2 {
        let mut run = child::command("shared::uses_the_service");
        run.env("RECORD", &record).stdout(Stdio::null());
        assert!(run.status()?.success());
    }

    let read = async || {
        let text = std::fs::read_to_string(&record).ok();
        text.filter(|text| text.lines().count() == 8)
    };
    let one_run = "start database\nstart service\nstop service\nstop database\n";
    assert_eq!(
        eventually(Duration::from_secs(50), read).await?,
        one_run.repeat(2)
    );
    Ok(())
}
