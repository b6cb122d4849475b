//! One shared fixture for all tests. It fails as `STYLES_MODE` says, and no test notices that.

mod support;

use std::net::SocketAddr;

use peer::prelude::*;
use serde::{Deserialize, Serialize};
use support::{Guard, LONG, Server, record};

#[derive(Serialize, Deserialize)]
struct Fixture {
    #[serde(flatten)]
    server: Endpoint,
}

#[derive(Serialize, Deserialize)]
struct Endpoint {
    address: SocketAddr,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        record("drop");
    }
}

fn is_mode(mode: &str) -> bool {
    std::env::var("STYLES_MODE").is_ok_and(|own| own == mode)
}

#[init_per_suite(shared)]
async fn start() -> peer::Result<Fixture> {
    record("init");
    if is_mode("stop") {
        let script =
            "ulimit -c 0; trap 'kill -SEGV $$' TERM; echo up; while :; do sleep 0.01; done";
        ct_peer!({
            program: ("sh", ["-c", script]),
            ready: Ready::Line("up"),
            shutdown: Shutdown::HaltWithin(LONG),
        })
        .await?;
    }
    let address = format!("127.0.0.1:{}", Server::start(Guard::None, &[]).address).parse()?;
    Ok(Fixture {
        server: Endpoint { address },
    })
}

#[end_per_suite]
fn end() {
    assert!(!is_mode("end"), "the cleanup has failed");
}

fn ask(fixture: &Fixture) {
    record("test");
    let reply = support::ask(
        &fixture.server.address.port().to_string(),
        if is_mode("serving") {
            "abort later"
        } else {
            "ping"
        },
    );
    assert!(reply.is_ok() || is_mode("serving"));
}

#[peer_test]
fn get(fixture: &Fixture) {
    ask(fixture);
}

#[peer_test]
fn get_all(fixture: &Fixture) {
    ask(fixture);
}

#[peer_test]
fn put(fixture: &Fixture) {
    ask(fixture);
}

#[peer_test]
#[ignore = "some selections have it"]
fn slow(fixture: &Fixture) {
    ask(fixture);
}
