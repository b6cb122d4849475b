#![deny(unused_must_use)]

use peer::prelude::*;

#[allow(dead_code)]
async fn discards_the_handle(node: Peer) -> peer::Result {
    node.hold((), async |()| Ok(1)).await?;
    Ok(())
}

fn main() {}
