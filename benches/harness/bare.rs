//! The baseline without a harness: a process that starts, calls and stops the same peers in a loop.

use std::time::Instant;

use peer::prelude::*;
use tokio::task::JoinSet;

use crate::runs::{Role, Run};
use crate::{Outcome, suite};

/// The times of a loop, in seconds.
pub(crate) struct Took {
    /// The whole process.
    pub(crate) with_stops: f64,
    /// Boots and bodies only.
    pub(crate) without_stops: f64,
}

/// Runs the loop in its own process: `times` rounds of `nodes` nodes, each of which waits for
/// `wait` milliseconds.
pub(crate) fn boots_and_bodies(nodes: u32, times: u32, wait: u64) -> Outcome<Took> {
    let (with_stops, said) = Run::role(&Role::Bare { nodes, times, wait })?.output()?;
    Ok(Took {
        with_stops,
        without_stops: said.trim().parse()?,
    })
}

/// Runs the loop in this process, and prints how many seconds boots and bodies took.
pub(crate) fn run(nodes: u32, times: u32, wait: u64) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut seconds = 0.0;
    for _ in 0..times {
        runtime.block_on(async {
            let begun = Instant::now();
            let peers = start(nodes).await?;
            if wait > 0 {
                suite::body(&peers, wait).await?;
            }
            seconds += begun.elapsed().as_secs_f64();
            stop(peers).await
        })?;
    }
    println!("{seconds}");
    Ok(())
}

async fn start(nodes: u32) -> Outcome<Vec<Peer>> {
    let mut boots = JoinSet::new();
    for _ in 0..nodes {
        boots.spawn(peer::start(()));
    }
    let mut peers = Vec::new();
    while let Some(peer) = boots.join_next().await {
        peers.push(peer??);
    }
    Ok(peers)
}

async fn stop(peers: Vec<Peer>) -> Outcome {
    let mut stops = JoinSet::new();
    for peer in peers {
        stops.spawn(peer.stop());
    }
    while let Some(stopped) = stops.join_next().await {
        stopped??;
    }
    Ok(())
}
