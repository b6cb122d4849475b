//! `#[peer_test]` leaves a macro alone that only has the name of one of the standard library.

use peer::prelude::*;

macro_rules! println {
    ($text:literal) => {
        $text.len()
    };
}

#[peer_test]
async fn it_gets_its_own_arguments() {
    let length = println!("{a");
    assert_eq!(length, 2);
}
