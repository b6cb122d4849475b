//! Shared servers that depend on each other in every way, and record their stops.

use peer::prelude::*;

use crate::support::record;

/// Starts a server that records SIGTERM, and then runs `reaction`. Its stop takes `work` seconds.
/// The servers that must stop first take longest, so that simultaneous stops end in a wrong order.
async fn start(name: &str, work: f32, reaction: &str) -> Peer {
    let script = format!(
        r#"trap 'sleep {work}; echo stop {name} >>"$STYLES_RECORD"; {reaction}' TERM
        echo ready; while :; do sleep 0.05; done"#
    );
    let started = ct_peer!({ program: "sh", args: ["-c", script], ready: Ready::Line("ready") });
    let server = started.await.unwrap();
    record(&format!("start {}", server.os_pid().unwrap()));
    server
}

#[peer::shared]
async fn database() -> u32 {
    let server = start("database", 0.0, "exit 0").await;
    start("paused", 0.0, "exit 0").await.pause().await.unwrap();
    server.os_pid().unwrap()
}

#[peer::shared]
async fn service() -> u32 {
    database().await;
    start("crashing", 0.0, "ulimit -c 0; kill -SEGV $$").await;
    start("service", 0.1, "exit 0").await.os_pid().unwrap()
}

/// Only its argument ties this function to the others.
#[peer::shared]
async fn proxy(_service: u32) {
    start("deaf", 0.0, ":").await;
    start("proxy", 0.2, "exit 0").await;
}

#[peer_group]
mod with_a_hook {
    use super::*;

    #[init_per_group(shared)]
    async fn begin() {
        proxy(service().await).await;
        start("hook", 0.3, "exit 0").await;
    }

    #[peer_test]
    async fn stops() {
        record("test");
        if std::env::var("STYLES_MODE").unwrap() == "test_hangs" {
            std::future::pending().await
        }
    }
}
