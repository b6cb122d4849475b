//! A hundred empty tests of each kind, where `empties.rs` has a thousand. This file is a test
//! target with the stock harness.

include!("ten.rs");

mod plain {
    ten! { ten! {
        #[test]
        fn empty() {}
    } }
}

mod with_peer {
    ten! { ten! {
        #[peer::peer_test]
        async fn empty() {}
    } }
}
