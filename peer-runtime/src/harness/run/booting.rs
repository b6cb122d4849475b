//! The nodes of a test while they boot.

use std::future::{Future, poll_fn, ready};
use std::pin::Pin;
use std::sync::Weak;
use std::task::{Context, Poll, Waker};

use crate::error::Error;
use crate::harness::declare::{Each, Test};
use crate::harness::outcome::Fault;
use crate::options::StartOptions;
use crate::origin::{AfterRestart, Handle, Peer};
use crate::scope::{Nodes, Scope, ct_peer};

/// A boot that has started.
type Boot = Pin<Box<dyn Future<Output = Result<Peer, Error>> + Send>>;

/// The nodes of a test while they boot.
pub(super) struct Booting {
    boots: Vec<Boot>,
    each: Option<Each>,
}

impl Booting {
    /// Starts to boot the nodes of a test in its scope. The test needs no thread and no runtime yet.
    pub(super) fn begin(test: &Test, scope: &Scope) -> Self {
        let _entered = scope.enter();
        let path = format!("{}::{}", test.module, test.name);
        let options = (test.options)(StartOptions::new().connection(test.connection).own_dir(test.own_dirs));
        let begin = |rank: u32| -> Boot {
            let options = match test.versions {
                [] => options.clone(),
                versions => options.clone().release(versions[rank as usize % versions.len()]),
            };
            let mut boot: Boot = Box::pin(ct_peer(&path, options));
            // The first poll starts the boot. `nodes` polls it again, and waits for it.
            advance(&mut boot, &mut Context::from_waker(Waker::noop()));
            boot
        };
        Self { boots: (0..test.nodes).map(begin).collect(), each: test.each }
    }

    /// Waits until all nodes have booted, and runs `each` for them.
    pub(super) async fn nodes(mut self) -> Result<Nodes, Fault> {
        let mut nodes = Vec::new();
        let mut left = &mut self.boots[..];
        while let Some((boot, later)) = left.split_first_mut() {
            let booted = poll_fn(|cx| {
                // A node of another release is spawned by the poll after its build, and this node may wait for it.
                later.iter_mut().for_each(|boot| advance(boot, cx));
                boot.as_mut().poll(cx)
            });
            nodes.push(booted.await.map_err(Fault::Boot)?);
            left = later;
        }
        if let Some(each) = self.each {
            for (rank, node) in nodes.iter().enumerate() {
                each(node.clone(), rank).await.map_err(Fault::Returned)?;
                node.after_restart(again(each, node.weak(), rank));
            }
        }
        Ok(Nodes::new(nodes))
    }
}

/// Polls a boot, and keeps its result for the next poll.
fn advance(boot: &mut Boot, cx: &mut Context<'_>) {
    if let Poll::Ready(result) = boot.as_mut().poll(cx) {
        *boot = Box::pin(ready(result));
    }
}

/// Runs `each` after a restart of the node. The node owns this callback, so the callback does not own the node.
fn again(each: Each, node: Weak<Handle>, rank: usize) -> AfterRestart {
    Box::new(move || {
        let prepared = node.upgrade().map(|node| each(node.into(), rank));
        Box::pin(async move {
            match prepared {
                Some(prepared) => prepared.await.map_err(|error| Fault::Returned(error).to_string()),
                None => Ok(()),
            }
        })
    })
}
