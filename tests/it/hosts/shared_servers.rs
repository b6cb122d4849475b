//! The labels of shared servers that run on another host.

use peer::prelude::*;
use support::*;

use crate::docker::Image;

#[remote]
fn survive_a_panic() {
    let worker = std::thread::spawn(|| panic!("no disk"));
    assert!(worker.join().is_err());
}

#[peer::shared]
async fn quiet_node() -> peer::Result {
    ct_peer!().await?;
    Ok(())
}

#[peer::shared]
async fn loud_node() -> peer::Result {
    ct_peer!().await?.call(survive_a_panic, ()).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by `shared_servers_in_containers_are_numbered_in_the_order_of_their_use`"]
async fn driven_namesakes() -> peer::Result {
    quiet_node().await?;
    loud_node().await?;
    Ok(())
}

#[peer_test]
async fn shared_servers_in_containers_are_numbered_in_the_order_of_their_use() -> peer::Result {
    let image = Image::empty()?;
    let mut test = driven!("driven_namesakes");
    let ran = run(test.env("PEER_PLACEMENT", image.name()));
    ran.passed().says(&["(panic): `node#2` "]);
    Ok(())
}
