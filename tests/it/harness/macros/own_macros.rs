//! `#[peer_test]` leaves a macro alone that only has the name of one of the standard library.

#[macro_use]
mod definitions;

use peer::prelude::*;

#[peer_test]
async fn a_println_from_another_file_gets_its_own_arguments() {
    let length = println!("{a");
    assert_eq!(length, 2);
}

/// The internal items of `peer` take no names that a user's code may have.
mod names {
    use peer::prelude::*;
    use peer::scope;

    mod scope {}

    trait Raft {
        fn id(&self) -> u8 {
            7
        }
    }

    impl Raft for Peer {}
    impl Raft for peer::Scope {}

    #[peer_test(nodes = 1)]
    async fn an_extension_trait_keeps_its_methods(nodes: Nodes) {
        assert_eq!(nodes[0].id(), 7);
        assert_eq!(scope().unwrap().id(), 7);
    }
}
