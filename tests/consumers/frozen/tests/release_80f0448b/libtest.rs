//! Closures, objects and `peer::servers` of 80f0448b under stock libtest.

#[cfg(feature = "servers")]
mod servers;
#[path = "../release_c6cca3dc/support.rs"]
mod support;

use peer::prelude::*;
use support::LONG;

#[test]
fn a_plain_test_calls_a_closure() -> peer::Result {
    let node = peer::block_on(ct_peer!())?;

    assert_eq!(peer::block_on(node.call(|n: u32| n + 1, (1,)).timeout(LONG))?, 2);
    Ok(())
}

#[tokio::test]
async fn a_tokio_test_uses_an_object_from_a_task() -> peer::Result {
    let node = ct_peer!().await?;
    let text = node.hold((), async |()| Ok(String::from("tea"))).timeout(LONG).await?;

    let task = tokio::spawn(text.with((), async |text, ()| text.len()).timeout(LONG));
    assert_eq!(task.await??, 3);
    Ok(())
}
