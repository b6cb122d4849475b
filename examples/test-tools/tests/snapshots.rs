//! Compares the results of calls with the snapshots of insta.

use peer::prelude::*;

fn words(text: String) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

#[peer_test(nodes = 1, repeat = 2)]
async fn splits_words(nodes: Nodes) -> peer::Result {
    let found = nodes[0].call(words, ("to be".to_owned(),)).await?;

    // With a name, each round uses the same file.
    insta::assert_debug_snapshot!("two_words", found);

    // An inline snapshot needs this macro to run more than once.
    insta::allow_duplicates! {
        insta::assert_snapshot!(found.join("+"), @"to+be");
    }
    Ok(())
}
