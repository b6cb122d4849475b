//! The rank of a node in an `everywhere` test.

use std::fmt;
use std::sync::Arc;

use peer_node::api::barrier::Barrier;
use peer_node::api::mailbox::Mailbox;
use serde::Serialize;

/// Identifies the node that runs the body of a `#[peer_test(nodes = 3, everywhere)]`, and lets the
/// body communicate with the other nodes. It is the only parameter of such a test. Akka's
/// multi-node tests and sbt's multi-jvm work in the same way; OTP has no equivalent.
///
/// Needs the feature `test`.
///
/// The body runs in every node at once. If it panics, returns an error or skips in one node, so
/// does the test. When one rank fails, all other ranks are stopped. The report shows the rank that
/// failed first, with the source location and the backtrace.
///
/// When the body returns in a node, the tasks that it has spawned there end, although other ranks
/// may still run. So a body that serves other ranks must end with a [`barrier`](Self::barrier).
///
/// In the body, [`mailbox`](peer_runtime::mailbox) and [`priv_dir`](peer_runtime::priv_dir) refer
/// to the node's own mailboxes and directory, and peers that the body starts are stopped together
/// with the node. To share a file, let one rank [`send`](Self::send) its path to the others. The
/// test's `flavor` and `worker_threads` arguments configure the runtime in each node. The timetrap
/// also ends a body that blocks its runtime. Hooks around the test run in the test's own process.
///
/// ```test_harness
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 3, everywhere)]
/// async fn all_greet_the_first(rank: Rank) -> peer::Result {
///     let greetings = rank.mailbox::<String>("greetings");
///     rank.barrier("started").await?;
///     rank.send(0, "greetings", format!("hello from {}", rank.name()));
///     if rank.rank() == 0 {
///         for _ in 0..rank.size() {
///             assert!(greetings.recv().await?.starts_with("hello from "));
///         }
///     }
///     rank.barrier("greeted").await?;
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct Rank(Arc<RankInfo>);

struct RankInfo {
    rank: usize,
    names: Vec<String>,
    /// For each rank, the id by which mailbox addresses name its node.
    homes: Vec<u128>,
}

impl Rank {
    pub(crate) fn new(rank: usize, names: Vec<String>, homes: Vec<u128>) -> Self {
        Self(Arc::new(RankInfo { rank, names, homes }))
    }

    /// The number of this node, from 0 to one less than [`size`](Self::size).
    ///
    /// See [`Rank`] for an example.
    pub fn rank(&self) -> usize {
        self.0.rank
    }

    /// The number of ranks: the `nodes` of the test.
    ///
    /// See [`Rank`] for an example.
    pub fn size(&self) -> usize {
        self.0.names.len()
    }

    /// The full names of all nodes, `name@host`, in the order of their ranks.
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    ///
    /// #[peer_test(nodes = 3, everywhere)]
    /// async fn each_has_a_name(rank: Rank) {
    ///     assert_eq!(rank.names().len(), rank.size());
    ///     assert_eq!(rank.names()[rank.rank()], peer::node::name());
    /// }
    /// ```
    pub fn names(&self) -> &[String] {
        &self.0.names
    }

    /// The full name of this node, `name@host`.
    ///
    /// See [`Rank`] for an example.
    pub fn name(&self) -> &str {
        &self.0.names[self.0.rank]
    }

    /// Waits at the barrier `name` until each rank has arrived once. Only ranks take part.
    ///
    /// # Errors
    /// See [`Barrier`].
    ///
    /// See [`Rank`] for an example.
    pub fn barrier(&self, name: &str) -> Barrier {
        peer_node::node::barrier(name).among_nodes()
    }

    /// Opens the mailbox `name` of this rank. Other ranks [`send`](Self::send) messages to it.
    ///
    /// See [`Rank`] for an example.
    pub fn mailbox<T>(&self, name: &str) -> Mailbox<T> {
        peer_node::node::route::mailbox(name)
    }

    /// Sends `message` to the mailbox `name` of the rank `to`, which may be this rank. The message
    /// is queued until it is received, even if the mailbox is not open yet. Messages from one task
    /// to one mailbox arrive in order. A dropped message is reported on the console.
    ///
    /// # Panics
    /// If rank `to` does not exist.
    ///
    /// See [`Rank`] for an example.
    #[track_caller]
    pub fn send<M: Serialize>(&self, to: usize, name: &str, message: M) {
        let Some(home) = self.0.homes.get(to) else {
            let size = self.size();
            panic!(
                "rank {to} does not exist: the test has {size} ranks, from 0 to {}",
                size.saturating_sub(1)
            );
        };
        peer_node::node::route::send_to_root(*home, name, &message);
    }
}

impl fmt::Debug for Rank {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rank")
            .field("rank", &self.rank())
            .field("size", &self.size())
            .field("name", &self.name())
            .finish()
    }
}
