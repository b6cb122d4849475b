//! Cuts the power of a node, which undoes all that it has not synced. Needs the feature `faults`.

use std::fs::{self, File};

use peer::prelude::*;

fn vote(candidate: String) -> peer::Result {
    fs::write("vote.new", candidate)?;
    File::open("vote.new")?.sync_all()?;
    fs::rename("vote.new", "vote")?;
    File::open(".")?.sync_all()?; // without this line, the test fails
    Ok(())
}

#[peer_test(nodes = 1, disks)]
async fn a_vote_survives(nodes: Nodes) -> peer::Result {
    nodes[0].call(vote, ("b".to_owned(),)).await?;
    nodes[0].power_off().await?;
    nodes[0].restart().await?;
    assert_eq!(fs::read_to_string(nodes[0].priv_dir()?.join("vote"))?, "b");
    Ok(())
}
