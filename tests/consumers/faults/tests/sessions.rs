//! A server that does not link `peer` sees the time that its test skips.

use peer::prelude::*;

#[peer_test(strict)]
async fn a_session_expires_after_an_hour() -> peer::Result {
    let program = env!("CARGO_BIN_EXE_session_server");
    let port = free_port()?;
    let server =
        ct_peer!({ program: program, args: [port], ready: Ready::Tcp(port), clock: true }).await?;
    let get = |path| reqwest::get(format!("http://127.0.0.1:{port}/{path}"));

    get("login").await?;
    server.clock().skip(Duration::from_secs(59 * 60)).await?;
    assert_eq!(get("account").await?.status(), 200);

    server.clock().skip(Duration::from_secs(61)).await?;
    assert_eq!(get("account").await?.status(), 401);
    Ok(())
}
