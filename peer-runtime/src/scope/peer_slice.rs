//! Calls any selection of peers together.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use peer_node::diag::error::{DetailedKind, Error};
use peer_node::diag::failure::Failure;
use peer_node::protocol::registry::{RemoteFn, object_code};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::agree::Agreement;
use super::member::{Member, MemberAddress};
use super::selection;
use crate::calls::call_all::{CallAll, CallBatch, TryCallAll};
use crate::calls::callee::Callee;
use crate::calls::object::{ObjectClosure, ObjectRole};
use crate::calls::send::SharedArguments;
use crate::control::peer::Peer;
use crate::control::remote::{Remote, refuse_captures};
use crate::link::call_name::{CallName, ClosureSource};

/// Calls several peers together: the [`Nodes`](crate::Nodes) of a test, or any slice, array or
/// `Vec` of peers. The prelude imports this trait.
///
/// ```test_harness
/// use peer::prelude::*;
/// #[remote]
/// fn leader() -> Option<u32> {
///     Some(1)
/// }
/// #[peer_test(nodes = 3)]
/// async fn the_survivors_have_a_leader(nodes: Nodes) -> peer::Result {
///     nodes[2].kill().await?;
///     assert_eq!(
///         nodes[..2]
///             .agree(Duration::from_secs(30), leader, ())
///             .await?,
///         Some(1)
///     );
///     assert_eq!(
///         [&nodes[1], &nodes[0]].call_all(leader, ()).await?,
///         [Some(1); 2]
///     );
///     Ok(())
/// }
/// ```
pub trait PeerSlice: sealed::Peers {
    /// Does for these peers what [`Nodes::call_all`](crate::Nodes::call_all) does.
    #[track_caller]
    fn call_all<F: RemoteFn<A, M>, A, M>(&self, function: F, args: A) -> CallAll<F::Output> {
        let peers = self.to_peers();
        selection::warn_if_empty("call_all", &peers);
        prepare_calls::<F, A, M>(&peers, Callee::of(function), &args).into_call_all()
    }

    /// Does for these peers what [`Nodes::try_call_all`](crate::Nodes::try_call_all) does.
    #[track_caller]
    fn try_call_all<F: RemoteFn<A, M>, A, M>(&self, function: F, args: A) -> TryCallAll<F::Output> {
        let peers = self.to_peers();
        selection::warn_if_empty("try_call_all", &peers);
        prepare_calls::<F, A, M>(&peers, Callee::of(function), &args).into_try_call_all()
    }

    /// Makes an object in each of these nodes at once, as [`Peer::hold`] does in one. Returns the
    /// handles in the order of the nodes, and [`RemoteSlice`](crate::RemoteSlice) asks them all.
    ///
    /// Besides `args`, the closure receives a [`Member`]: the node's index among these peers, and
    /// the addresses of their `ports`. So `nodes[2..].hold_all(..)` forms a cluster of its own. To
    /// let nodes join the others later, use [`hold_some`](Self::hold_some).
    ///
    /// Keep the handles in a variable. Discarding them drops the objects, and is a
    /// [warning](crate::Warning::Object). They count as discarded if the test drops them within 1
    /// ms and without a call in between, and then goes on. The results of `try_hold_all` may be
    /// discarded.
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    /// use std::net::UdpSocket;
    ///
    /// #[peer_test(nodes = 3, ports = ["gossip"])]
    /// async fn each_has_its_own_port(nodes: Nodes) -> peer::Result {
    ///     let sockets = nodes
    ///         .hold_all((), async |me, ()| Ok(UdpSocket::bind(me.addr_of("gossip"))?))
    ///         .await?;
    ///     let ports = sockets
    ///         .with_all((), async |socket, ()| peer::ok(socket.local_addr()?.port()))
    ///         .await?;
    ///     assert_eq!(ports[2], nodes[2].port("gossip"));
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// The same as [`call_all`](crate::Nodes::call_all). The objects of the other nodes are then
    /// dropped.
    #[track_caller]
    fn hold_all<T, A, F>(&self, args: A, make: F) -> CallAll<Remote<T>>
    where
        T: 'static,
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(Member, A) -> Result<T, Failure>,
    {
        refuse_captures!(F);
        prepare_objects("hold_all", &self.to_peers(), .., &args, make).into_call_all()
    }

    /// Like [`hold_all`](Self::hold_all), but returns the handle or the error of each node. Use it
    /// where only some nodes can make their object:
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    /// use std::net::TcpListener;
    ///
    /// #[peer_test(nodes = 3)]
    /// async fn exactly_one_gets_the_port(nodes: Nodes) -> peer::Result {
    ///     let address = nodes[0].addr(peer::free_port()?);
    ///     let listeners = nodes
    ///         .try_hold_all(address, async |_, address| Ok(TcpListener::bind(address)?))
    ///         .await;
    ///     assert_eq!(listeners.iter().flatten().count(), 1);
    ///     // A loser that has panicked or timed out has another kind of error.
    ///     let mut errors = listeners.iter().filter_map(|result| result.as_ref().err());
    ///     assert!(errors.all(peer::Error::is_returned));
    ///     Ok(())
    /// }
    /// ```
    #[track_caller]
    fn try_hold_all<T, A, F>(&self, args: A, make: F) -> TryCallAll<Remote<T>>
    where
        T: 'static,
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(Member, A) -> Result<T, Failure>,
    {
        refuse_captures!(F);
        prepare_objects("try_hold_all", &self.to_peers(), .., &args, make).into_try_call_all()
    }

    /// Like [`hold_all`](Self::hold_all), but makes objects only in the nodes with these `ranks`.
    /// Each [`Member`] still has its rank among all these peers, and the addresses of all. Use it
    /// to let a node join late:
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    ///
    /// async fn start(me: peer::Member, _: ()) -> peer::Result<(usize, usize)> {
    ///     Ok((me.rank(), me.other_addrs_of("gossip").len()))
    /// }
    ///
    /// #[peer_test(nodes = 3, ports = ["gossip"])]
    /// async fn the_third_joins_late(nodes: Nodes) -> peer::Result {
    ///     let mut members = nodes.hold_some(..2, (), start).await?;
    ///     members.extend(nodes.hold_some(2.., (), start).await?);
    ///     assert_eq!(members[2].with((), async |member, ()| *member).await?, (2, 2));
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// The same as `hold_all`.
    ///
    /// # Panics
    /// If `ranks` is out of bounds, as for a slice.
    #[doc(alias = "join")]
    #[track_caller]
    fn hold_some<T, A, F>(
        &self,
        ranks: impl RangeBounds<usize>,
        args: A,
        make: F,
    ) -> CallAll<Remote<T>>
    where
        T: 'static,
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(Member, A) -> Result<T, Failure>,
    {
        refuse_captures!(F);
        prepare_objects("hold_some", &self.to_peers(), ranks, &args, make).into_call_all()
    }

    /// Calls `function` on all these peers until they give the same answer, and returns that
    /// answer. It repeats the calls as [`eventually`](crate::eventually) does, also if the function
    /// returns an error or a node is down. A call may take the whole `limit`.
    ///
    /// `false`, `None` and `Err` mean "not yet", also inside `Ok` or `Some`. So with a function
    /// that returns `bool`, this waits until every node says `true`. Any other answer counts, even
    /// if all nodes still have an old one: to wait for a certain state, let the function compare
    /// it. A function that returns nothing is a [warning](crate::Warning::Call).
    ///
    /// # Errors
    /// `is_timeout` after `limit`, with each node's last answer or error, and the last different one
    /// before it. `is_badarg` if there are no peers. Any other [error of a call](Peer::call), such
    /// as a panic, ends the wait.
    #[track_caller]
    fn agree<F, A, M>(
        &self,
        limit: Duration,
        function: F,
        args: A,
    ) -> impl Future<Output = Result<F::Output, Error>>
    where
        F: RemoteFn<A, M, Output: PartialEq + Debug>,
    {
        let peers = self.to_peers();
        selection::warn_if_empty("agree", &peers);

        let agreement = Agreement {
            peers,
            limit,
            is_transient: |kind| {
                matches!(
                    kind,
                    DetailedKind::Returned
                        | DetailedKind::NoConnection(_)
                        | DetailedKind::NoProcess(_)
                )
            },
            asks_nothing: F::RETURNS_NOTHING,
            caller: Location::caller(),
        };
        let callee = Callee::of(function);
        agreement.wait(move |peers| {
            prepare_calls::<F, A, M>(peers, callee.clone(), &args).into_call_all()
        })
    }
}

impl PeerSlice for [Peer] {}
impl PeerSlice for [&Peer] {}

mod sealed {
    use crate::control::peer::Peer;

    pub trait Peers {
        fn to_peers(&self) -> Vec<Peer>;
    }

    impl<P: std::borrow::Borrow<Peer>> Peers for [P] {
        fn to_peers(&self) -> Vec<Peer> {
            self.iter().map(|peer| peer.borrow().clone()).collect()
        }
    }
}

/// Prepares the calls of `method`, which make an object in each of the `peers` with these `ranks`.
#[track_caller]
fn prepare_objects<T, A, F>(
    method: &'static str,
    peers: &[Peer],
    ranks: impl RangeBounds<usize>,
    args: &A,
    make: F,
) -> CallBatch<Remote<T>>
where
    T: 'static,
    A: Serialize + DeserializeOwned + 'static,
    F: AsyncFn(Member, A) -> Result<T, Failure>,
{
    let code = object_code::making(async move |(rank, addresses, args)| {
        make(Member::new(rank, addresses), args).await
    });
    let name = CallName::of_closure(ClosureSource::of::<F>());
    let addresses: Vec<_> = peers.iter().map(MemberAddress::of).collect();

    let all_ranks = Vec::from_iter(0..peers.len());
    let ranks = &all_ranks[(ranks.start_bound().cloned(), ranks.end_bound().cloned())];
    selection::warn_if_empty(method, ranks);

    let mut calls = Vec::new();
    for &rank in ranks {
        let maker = ObjectClosure {
            role: ObjectRole::Make,
            name: name.clone(),
            code,
            arguments: SharedArguments::of(&(rank, &addresses, args)),
        };
        calls.push(Remote::make(&peers[rank], maker));
    }
    CallBatch::to_objects(name, calls)
}

/// Prepares a call on each peer. `callee` describes a function of the type `F`.
fn prepare_calls<F: RemoteFn<A, M>, A, M>(
    peers: &[Peer],
    callee: Callee,
    args: &A,
) -> CallBatch<F::Output> {
    let handles = peers.iter().map(|peer| Arc::clone(&peer.handle)).collect();
    let arguments = SharedArguments::new(|out| F::encode(args, out));
    CallBatch::to_peers(handles, callee, arguments)
}
