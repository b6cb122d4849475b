//! A `println!` that takes one argument, and that the test reaches through each way in which a file
//! can name another.

use peer::prelude::*;

mod support {
    mod output;
}

#[peer_test]
async fn its_arguments_stay_as_they_are() {
    // A call inside another macro is never rewritten, so it would test nothing.
    let length = println!("{a");
    assert_eq!(length, 2);
}

fn main() {}
