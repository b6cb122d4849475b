//! The network faults of the nemesis on nodes that share addresses.

use std::future::pending;

use peer::Net;
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

#[peer_test(nodes = 4, network, allow = ["fault"])]
async fn nodes_with_one_address_stay_on_one_side(nodes: Nodes, net: Net) -> peer::Result {
    let mut all = nodes.to_vec();
    for node in nodes.iter() {
        all.push(ct_peer!({ network: net.endpoint(node)? }).await?);
    }
    let brief = Duration::from_millis(1)..Duration::from_millis(1);
    let faults = [Fault::partition(), Fault::mute(), Fault::mute().of_any(7), Fault::ring(), Fault::isolate()];
    Nemesis::new(&all).faults(faults).lasting(brief.clone()).gaps(brief).run(Duration::from_millis(60), pending()).await
}
