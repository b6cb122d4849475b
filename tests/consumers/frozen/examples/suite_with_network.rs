//! `peer::main!(network)` at 64f5adeb. It applies to a whole target, so it has a target of its own.
#![allow(dead_code)]

#[peer::init_per_suite]
async fn start(net: peer::Net) -> peer::Result<peer::Endpoint> {
    Ok(net.reserve()?)
}

peer::main!(network, timetrap = "1m30s", weight = 1);
