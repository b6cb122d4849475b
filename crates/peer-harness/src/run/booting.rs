//! The nodes of a test while they boot.

use std::sync::{Arc, Weak};
use std::task::{Context, Waker};

use peer_report::problem::Problem;
use peer_runtime::control::peer::Peer;
use peer_runtime::scope::{Nodes, Scope, ct_peer_labelled};
use peer_runtime::state::handle::{AfterRestart, Handle};

use crate::boots::{self, Boot, FirstError};
use crate::declare::{BodyError, Each, Member, Test};
use crate::outcome::{Raised, not_booted, returned};

/// The nodes of a test while they boot.
pub(super) struct Booting {
    test: &'static Test,
    scope: Scope,
    /// The boots in progress. `None` if some start options are closures. A closure may block or
    /// panic, so the boots then start later, on the test's thread.
    boots: Option<Result<Vec<Boot>, Problem>>,
}

impl Booting {
    /// Starts booting the test's nodes in `scope`. This works before the test has a thread or a
    /// runtime.
    pub(super) fn begin(test: &'static Test, scope: &Scope) -> Self {
        Self {
            test,
            scope: scope.clone(),
            boots: test
                .member_options
                .is_none()
                .then(|| start_all(test, scope)),
        }
    }

    /// Waits until all nodes have booted, and runs `each` for them.
    pub(super) async fn nodes(self) -> Result<Nodes, Raised> {
        let boots = self
            .boots
            .unwrap_or_else(|| start_all(self.test, &self.scope))?;
        let nodes = boots::finish(boots, FirstError::ByRank)
            .await
            .map_err(not_booted)?;
        if let Some(each) = self.test.each {
            for (rank, node) in nodes.iter().enumerate() {
                each(node.clone(), rank).await.map_err(Raised::Error)?;
                node.handle
                    .after_restart(again(each, Arc::downgrade(&node.handle), rank));
            }
        }
        Ok(Nodes::new(nodes))
    }
}

fn start_all(test: &Test, scope: &Scope) -> Result<Vec<Boot>, Problem> {
    let _entered = scope.enter();
    let common = test
        .devices()
        .connection(test.connection)
        .own_dir(test.own_dirs);
    let common = (test.options)(common);
    let start = |member: &Member| {
        let mut options = member.complete(common.clone());
        if let Some(configure) = test.member_options {
            options =
                configure(options, member).map_err(|failure| returned(BodyError::of(failure)))?;
        }
        let label = Some(test.label(member.rank()));
        if !test.versions.is_empty() {
            options = options.release(test.versions[member.rank() % test.versions.len()]);
        }
        let mut boot = Boot::Pending(ct_peer_labelled(&test.whole_path(), options, label));
        // The first poll starts the boot. The method `nodes` later polls the boot to completion.
        boot.advance(&mut Context::from_waker(Waker::noop()));
        Ok(boot)
    };
    Member::plan(test.nodes as usize, test.ports, scope)
        .map_err(not_booted)?
        .iter()
        .map(start)
        .collect()
}

/// Returns the callback that runs `each` after the node restarts. The node owns the callback, so
/// the callback holds only a weak reference to the node.
fn again(each: Each, node: Weak<Handle>, rank: usize) -> AfterRestart {
    Box::new(move || {
        let prepared = node
            .upgrade()
            .map(|node| each(Peer::from_handle(node), rank));
        Box::pin(async move {
            match prepared {
                Some(prepared) => prepared.await.map_err(|error| returned(error).to_string()),
                None => Ok(()),
            }
        })
    })
}
