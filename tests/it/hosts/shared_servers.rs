//! The labels of shared servers that run on another host.

use peer::prelude::*;
use support::{run, under_main};

use super::images::Image;

#[peer_test]
fn shared_servers_in_containers_are_numbered_in_the_order_of_their_use() -> peer::Result {
    let image = Image::empty()?;
    let mut subject = under_main!("uses_two_namesakes");
    image.spec().place(&mut subject);

    run(&mut subject).passed().says(&["(panic): `node#2` "]);
    Ok(())
}
