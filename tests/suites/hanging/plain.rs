//! Plain tests whose output on the terminal is the subject.

use peer::prelude::*;

use crate::terminal::{leaking, printing};

#[tokio::test]
async fn fails_after_a_line() {
    ct_peer!(printing("of a plain test")).await.unwrap();
    panic!("no quorum");
}

#[tokio::test]
async fn passes_with_a_leak() {
    ct_peer!(leaking()).await.unwrap();
}
