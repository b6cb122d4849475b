use peer::prelude::*;

#[peer_test]
#[ignore = "run by tests/layouts.rs"]
async fn fails() -> peer::Result {
    ct_peer!({ exec: env!("CARGO_BIN_EXE_layout-server"), own_dir: true }).await?;
    std::os::unix::net::UnixListener::bind(peer::priv_dir()?.join("admin.sock"))?;
    panic!("the server has started");
}
