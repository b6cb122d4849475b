//! Boots several peers concurrently, because a member of a cluster may not become ready without the
//! others.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use peer_node::diag::error::Error;
use peer_runtime::control::boot::Start;
use peer_runtime::control::peer::Peer;

pub(crate) enum Boot {
    Pending(Start),
    Ended(Result<Peer, Error>),
}

impl Boot {
    /// Polls the start, unless it has ended. The first poll begins it.
    pub(crate) fn advance(&mut self, cx: &mut Context<'_>) {
        if let Self::Pending(start) = self
            && let Poll::Ready(result) = Pin::new(start).poll(cx)
        {
            *self = Self::Ended(result);
        }
    }
}

/// Which failed boot ends the wait.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum FirstError {
    ByRank,
    InTime,
}

/// Waits until all peers have booted. An error kills those that are still booting.
pub(crate) async fn finish(mut boots: Vec<Boot>, first: FirstError) -> Result<Vec<Peer>, Error> {
    poll_fn(|cx| {
        // A node of another release is spawned only when its start is polled again after the build.
        boots.iter_mut().for_each(|boot| boot.advance(cx));
        let mut peers = Vec::new();
        for boot in &boots {
            match boot {
                Boot::Ended(result) => peers.push(result.clone()?),
                Boot::Pending(_) if first == FirstError::ByRank => break,
                Boot::Pending(_) => {}
            }
        }
        if peers.len() == boots.len() {
            Poll::Ready(Ok(peers))
        } else {
            Poll::Pending
        }
    })
    .await
}
