//! The nodes of a test, and functions that start and name peers by Common Test's conventions.

use std::ops::Deref;
use std::time::Duration;

use peer_base::text::unique_name;
use peer_node::diag::error::Error;
use peer_node::protocol::registry::RemoteFn;

use super::current;
use super::handle::Scope;
use super::peer_slice::PeerSlice;
use crate::calls::call_all::{CallAll, TryCallAll};
use crate::control::boot::Start;
use crate::control::peer::Peer;
use crate::options::StartOptions;

/// The nodes of a test: booted, linked, and named after the test. Any other peers can be collected
/// into `Nodes`, too.
///
/// ```test_harness
/// use peer::prelude::*;
/// #[remote]
/// fn ping() -> u32 {
///     1
/// }
/// #[peer_test(nodes = 4)]
/// async fn all_answer(nodes: Nodes) -> peer::Result {
///     for node in &nodes {
///         assert_eq!(node.call(ping, ()).await?, 1);
///     }
///     nodes[3].stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Nodes(Vec<Peer>);

impl Nodes {
    #[doc(hidden)]
    pub fn new(nodes: Vec<Peer>) -> Self {
        Self(nodes)
    }
}

impl Nodes {
    /// Calls `function` on all nodes concurrently, and returns the results in node order.
    /// Corresponds to OTP's `erpc:multicall`.
    ///
    /// It waits for every node: 5 s, unless [`CallAll::timeout`] sets another limit. [`PeerSlice`]
    /// calls only some of the nodes, and [`agree`](PeerSlice::agree) waits until they all give the
    /// same answer.
    ///
    /// # Errors
    /// If any call fails, returns the [error](Peer::call) that came first. Its text also lists the
    /// failures of the other nodes. A panic beside another error is a
    /// [warning](crate::Warning::Panic), unless it came first and the test asks the error
    /// [`is_panic`](Error::is_panic). To expect different failures, use
    /// [`try_call_all`](Self::try_call_all).
    ///
    /// An `Err` of a serde type is an answer like any other. It becomes the error only if other
    /// nodes then time out.
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    /// #[remote]
    /// fn applied() -> u64 {
    ///     7
    /// }
    /// #[peer_test(nodes = 3)]
    /// async fn all_have_applied_as_much(nodes: Nodes) -> peer::Result {
    ///     assert_eq!(nodes.call_all(applied, ()).await?, [7, 7, 7]);
    ///     Ok(())
    /// }
    /// ```
    #[doc(alias = "multicall")]
    #[track_caller]
    pub fn call_all<F, A, M>(&self, function: F, args: A) -> CallAll<F::Output>
    where
        F: RemoteFn<A, M>,
    {
        self.0.call_all(function, args)
    }

    /// Calls `function` on all nodes at once, like [`call_all`](Self::call_all). Returns the result
    /// or the error of each node.
    #[track_caller]
    pub fn try_call_all<F, A, M>(&self, function: F, args: A) -> TryCallAll<F::Output>
    where
        F: RemoteFn<A, M>,
    {
        self.0.try_call_all(function, args)
    }

    /// Calls `function` on all nodes, and waits at most `timeout` for each.
    ///
    /// **Superseded by [`call_all`](Self::call_all).** Add [`.timeout(timeout)`](CallAll::timeout)
    /// to it, as to any other call.
    ///
    /// # Errors
    /// The same as `call_all`.
    #[track_caller]
    pub fn call_all_within<F, A, M>(
        &self,
        timeout: Duration,
        function: F,
        args: A,
    ) -> impl Future<Output = Result<Vec<F::Output>, Error>>
    where
        F: RemoteFn<A, M> + Copy,
        A: Clone,
    {
        self.call_all(function, args).timeout(timeout)
    }

    /// Returns the result or the error of `function` on each node, and waits at most `timeout`.
    ///
    /// **Superseded by [`try_call_all`](Self::try_call_all).** Add
    /// [`.timeout(timeout)`](TryCallAll::timeout) to it, as to any other call.
    #[track_caller]
    pub fn try_call_all_within<F, A, M>(
        &self,
        timeout: Duration,
        function: F,
        args: A,
    ) -> impl Future<Output = Vec<Result<F::Output, Error>>>
    where
        F: RemoteFn<A, M> + Copy,
        A: Clone,
    {
        self.try_call_all(function, args).timeout(timeout)
    }
}

impl FromIterator<Peer> for Nodes {
    fn from_iter<I: IntoIterator<Item = Peer>>(peers: I) -> Self {
        Self(peers.into_iter().collect())
    }
}

impl<'a> FromIterator<&'a Peer> for Nodes {
    fn from_iter<I: IntoIterator<Item = &'a Peer>>(peers: I) -> Self {
        peers.into_iter().cloned().collect()
    }
}

impl Deref for Nodes {
    type Target = [Peer];

    fn deref(&self) -> &[Peer] {
        &self.0
    }
}

impl<'a> IntoIterator for &'a Nodes {
    type Item = &'a Peer;
    type IntoIter = std::slice::Iter<'a, Peer>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl IntoIterator for Nodes {
    type Item = Peer;
    type IntoIter = std::vec::IntoIter<Peer>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// Implements `ct_peer!`: starts a linked peer, named after the function at `path` unless `options`
/// set a name.
pub fn ct_peer(path: &str, options: impl Into<StartOptions>) -> Start {
    ct_peer_labelled(path, options.into(), None)
}

/// Like [`ct_peer`]. `label` is the name that the test's source code uses for the peer.
pub fn ct_peer_labelled(path: &str, mut options: StartOptions, label: Option<String>) -> Start {
    if options.name.is_none() {
        options.name = Some(ct_peer_name(path));
    }
    current::start_labelled(options, label.map(Into::into))
}

/// Implements `ct_peer_name!()`: returns a peer name derived from the function at `path`. If that
/// function is not part of the running test, the name is derived from the test instead.
pub fn ct_peer_name(path: &str) -> String {
    let scope = current::scope();
    if !scope.is_test() {
        return unique_name::from_function(path);
    }

    let test_path = scope.path();
    let is_within_test = path
        .strip_prefix(&test_path)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with("::"));
    unique_name::from_function(if is_within_test { path } else { &test_path })
}

/// Implements `ct_peer_name!("case")`: returns a peer name derived from the function `case` in
/// `module`.
pub fn ct_peer_name_of(module: &str, case: impl AsRef<str>) -> String {
    unique_name::from_function(&format!("{module}::{}", case.as_ref()))
}

/// Returns start options with the `disks`, `fillable`, `incremental_syncs` and `clocks` of the
/// calling `#[peer_test]`.
///
/// Needs the feature `test`.
///
/// These arguments apply to the test's `nodes`, and not to the peers that its body starts. A helper
/// that begins with these options follows them, too, as `peer::servers` does. Outside a
/// `#[peer_test]` and its per-test hooks, the result has the defaults.
///
/// ```no_run
/// async fn start_store() -> peer::Result<peer::Peer> {
///     Ok(peer::ct_peer!(peer::test_options().program("mydb")).await?)
/// }
/// ```
pub fn test_options() -> StartOptions {
    current::scope().0.body.options()
}

impl Scope {
    /// Sets the result of [`test_options`]. Only the first call has an effect.
    pub fn set_test_options(&self, options: StartOptions) {
        self.0.body.set_options(options);
    }
}
