//! `#[peer_test]` leaves a macro alone that only has the name of one of the standard library.

#[macro_use]
mod definitions;

use peer::prelude::*;

#[peer_test]
async fn a_println_from_another_file_gets_its_own_arguments() {
    assert_eq!(println!("{a"), 2);
}
