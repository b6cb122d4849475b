//! A thousand empty tests of each kind. This file is a test target with the stock harness, and a
//! module of the bench.
#![allow(missing_docs, dead_code, clippy::unused_async, reason = "tests")]

/// The number of tests of each kind.
pub(crate) const TESTS: u32 = 1000;

include!("ten.rs");

macro_rules! thousand {
    ($($test:tt)*) => {
        ten! { ten! { ten! { $($test)* } } }
    };
}

mod plain {
    thousand! {
        #[test]
        fn empty() {}
    }
}

mod with_peer {
    thousand! {
        #[peer::peer_test]
        async fn empty() {}
    }
}
