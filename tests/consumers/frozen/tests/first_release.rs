//! What only programs for 3ac98b1 use: `foreign`, and hooks without an attribute.
#![allow(deprecated)]

use std::sync::Mutex;

use peer::prelude::*;

static RAN: Mutex<Vec<&str>> = Mutex::new(Vec::new());

#[peer_group]
mod named_hooks {
    use super::*;

    async fn init_per_group() -> peer::Result<Peer> {
        RAN.lock().unwrap().push("init_per_group");
        Ok(ct_peer!({ foreign: "cat", input: Input::Fed }).await?)
    }

    async fn init_per_testcase() {
        RAN.lock().unwrap().push("init_per_testcase");
    }

    #[peer_test]
    async fn run_in_order(cat: &Peer) {
        assert_eq!(cat.state(), PeerState::Running);
        assert_eq!(StartOptions::new().foreign("cat").to_string(), StartOptions::new().program("cat").to_string());
    }

    async fn end_per_testcase() {
        RAN.lock().unwrap().push("end_per_testcase");
    }

    async fn end_per_group() {
        RAN.lock().unwrap().push("end_per_group");
    }
}

#[peer::end_per_suite]
async fn all_hooks_ran() {
    assert_eq!(*RAN.lock().unwrap(), ["init_per_group", "init_per_testcase", "end_per_testcase", "end_per_group"]);
}

peer::main!();
