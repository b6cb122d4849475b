//! The nodes of a test while they boot.

use std::future::{Future, poll_fn, ready};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use peer_node::diag::error::Error;
use peer_report::problem::Problem;
use peer_runtime::api::options::StartOptions;
use peer_runtime::origin::{AfterRestart, Handle, Peer};
use peer_runtime::scope::{Nodes, Scope, ct_peer};

use crate::declare::{BodyError, Each, Member, Test};
use crate::outcome::{Raised, not_booted, returned};

/// The future of a node's boot, which is already in progress.
type Boot = Pin<Box<dyn Future<Output = Result<Peer, Error>> + Send>>;

/// The nodes of a test while they boot.
pub(super) struct Booting {
    test: &'static Test,
    scope: Scope,
    /// The boots in progress. `None` if some start options are closures. A closure may block or panic, so the boots
    /// then start later, on the test's thread.
    boots: Option<Result<Vec<Boot>, Problem>>,
}

impl Booting {
    /// Starts booting the test's nodes in `scope`. This works before the test has a thread or a runtime.
    pub(super) fn begin(test: &'static Test, scope: &Scope) -> Self {
        Self { test, scope: scope.clone(), boots: test.member_options.is_none().then(|| start_all(test, scope)) }
    }

    /// Waits until all nodes have booted, and runs `each` for them.
    pub(super) async fn nodes(self) -> Result<Nodes, Raised> {
        let mut boots = self.boots.unwrap_or_else(|| start_all(self.test, &self.scope))?;
        let mut nodes = Vec::new();
        let mut left = &mut boots[..];
        while let Some((boot, later)) = left.split_first_mut() {
            let booted = poll_fn(|cx| {
                // Also poll the boots of the later nodes, because the current node may not become ready without them.
                // This matters for a node that runs another release: that release is built first, and the node is
                // spawned only when its boot is polled again after the build.
                later.iter_mut().for_each(|boot| advance(boot, cx));
                boot.as_mut().poll(cx)
            });
            nodes.push(booted.await.map_err(not_booted)?);
            left = later;
        }
        if let Some(each) = self.test.each {
            for (rank, node) in nodes.iter().enumerate() {
                each(node.clone(), rank).await.map_err(Raised::Error)?;
                node.handle.after_restart(again(each, Arc::downgrade(&node.handle), rank));
            }
        }
        Ok(Nodes::new(nodes))
    }
}

fn start_all(test: &Test, scope: &Scope) -> Result<Vec<Boot>, Problem> {
    let _entered = scope.enter();
    let common = StartOptions::new().connection(test.connection).own_dir(test.own_dirs).disk(test.disks);
    let common = common.fillable(test.fillable).incremental_syncs(test.incremental_syncs).clock(test.clocks);
    let common = (test.options)(common);
    let start = |member: &Member| {
        let mut options = common.clone();
        options.ports = member.ports().clone();
        options.network = member.endpoint().map(Some);
        if let Some(configure) = test.member_options {
            options = configure(options, member).map_err(|failure| returned(BodyError::of(failure)))?;
        }
        options.label = Some(test.label(member.rank()).into());
        if !test.versions.is_empty() {
            options = options.release(test.versions[member.rank() % test.versions.len()]);
        }
        let mut boot: Boot = Box::pin(ct_peer(&test.whole_path(), options));
        // The first poll starts the boot. The method `nodes` later polls the boot to completion.
        advance(&mut boot, &mut Context::from_waker(Waker::noop()));
        Ok(boot)
    };
    Member::plan(test.nodes, test.ports, scope).map_err(not_booted)?.iter().map(start).collect()
}

/// Polls a boot once. If it has completed, stores the result so that the next poll returns it.
fn advance(boot: &mut Boot, cx: &mut Context<'_>) {
    if let Poll::Ready(result) = boot.as_mut().poll(cx) {
        *boot = Box::pin(ready(result));
    }
}

/// Returns the callback that runs `each` after the node restarts. The node owns the callback, so the callback holds
/// only a weak reference to the node.
fn again(each: Each, node: Weak<Handle>, rank: usize) -> AfterRestart {
    Box::new(move || {
        let prepared = node.upgrade().map(|node| each(Peer::from_handle(node), rank));
        Box::pin(async move {
            match prepared {
                Some(prepared) => prepared.await.map_err(|error| returned(error).to_string()),
                None => Ok(()),
            }
        })
    })
}
