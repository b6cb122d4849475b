#![cfg(feature = "chosen")]

use peer::prelude::*;

const SERVER: &str = env!("CARGO_BIN_EXE_layout-server");

#[peer_test(timetrap = "5m")]
#[ignore = "run by tests/layouts.rs"]
async fn fails() -> peer::Result {
    let here = ct_peer!({ name: "here", exec: SERVER, own_dir: true }).await?;
    let there = ct_peer!({ exec: SERVER, own_dir: true, on: Host::command("env") }).await?;
    let [here, there] = [
        here.wait_for_line("running from").await?,
        there.wait_for_line("running from").await?,
    ];
    assert_ne!(here.text(), there.text(), "the host did not get a copy");

    // The program `toy` exists only in that release. It is no node, so its start fails with its
    // output.
    let toy = ct_peer!({ exec: "toy", release: "v1" })
        .await
        .unwrap_err()
        .to_string();
    assert!(toy.contains("the toy of v1"), "{toy}");

    std::os::unix::net::UnixListener::bind(peer::priv_dir()?.join("admin.sock"))?;
    panic!(
        "the servers have started in edition {}",
        include_str!("edition").trim()
    );
}
