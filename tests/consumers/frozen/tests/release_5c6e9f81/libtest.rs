//! Shared functions, `peer::servers` and the helpers of 5c6e9f81 under stock libtest.

#[cfg(feature = "servers")]
mod servers;
mod shared;
mod support;

use support::IDLE;

#[test]
fn a_plain_test_calls_shared_functions() -> peer::Result {
    let server = peer::block_on(shared::server("main"))?;

    assert!(server.is_up());
    assert_eq!(shared::pid_of_main_server()?, server.pid);
    Ok(())
}

#[tokio::test]
async fn a_tokio_test_uses_the_helpers() -> peer::Result {
    assert_eq!(peer::test_name(), "a_tokio_test_uses_the_helpers");
    assert!(shared::server("main").await?.is_up());

    let nodes = peer::cluster(2, [], |_| Ok(peer::test_options().program(IDLE))).await?;
    assert_eq!(nodes.len(), 2);
    Ok(())
}
