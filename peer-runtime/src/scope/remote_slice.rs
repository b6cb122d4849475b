//! Asks the objects of several nodes together.

use std::fmt::Debug;
use std::panic::Location;
use std::time::Duration;

use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::registry::{RemoteResult, object_code};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::agree::Agreement;
use super::{object_search, selection};
use crate::calls::call_all::{CallAll, CallBatch, TryCallAll};
use crate::calls::object::{ObjectClosure, ObjectRole};
use crate::control::peer::Peer;
use crate::control::remote::{Remote, object_closure, refuse_captures};

/// Asks several objects together: those of [`hold_all`](crate::PeerSlice::hold_all), or any slice,
/// array or `Vec` of [`Remote`] handles. The prelude imports the methods of this trait.
///
/// ```test_harness
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 3)]
/// async fn the_survivors_agree(nodes: Nodes) -> peer::Result {
///     let logs = nodes.hold_all((), async |_, ()| Ok(Vec::new())).await?;
///     logs.with_all(7_u32, async |log, n| log.push(n)).await?;
///
///     nodes[0].kill().await?;
///     let last = logs[1..]
///         .agree(Duration::from_secs(10), (), async |log, ()| log.last().copied())
///         .await?;
///     assert_eq!(last, Some(7));
///     Ok(())
/// }
/// ```
pub trait RemoteSlice<T: 'static>: sealed::Handles<T> {
    /// Runs `function` with each of these objects at once, as [`Remote::with`] does with one.
    /// Returns the results in the order of the handles.
    ///
    /// # Errors
    /// The same as [`call_all`](crate::Nodes::call_all).
    #[track_caller]
    fn with_all<A, F, R, M>(&self, args: A, function: F) -> CallAll<R::Output>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(&mut T, A) -> R,
        R: RemoteResult<M>,
    {
        refuse_captures!(F);
        let code = object_code::borrowing(function);
        let closure = object_closure::<F>(ObjectRole::Borrow, code, &args);

        let handles = self.to_handles();
        selection::warn_if_empty("with_all", &handles);
        call_each(&handles, &closure).into_call_all()
    }

    /// Like [`with_all`](Self::with_all), but returns the result or the error of each object. Use
    /// it where only some of them can succeed, as when they compete for a lock.
    #[track_caller]
    fn try_with_all<A, F, R, M>(&self, args: A, function: F) -> TryCallAll<R::Output>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(&mut T, A) -> R,
        R: RemoteResult<M>,
    {
        refuse_captures!(F);
        let code = object_code::borrowing(function);
        let closure = object_closure::<F>(ObjectRole::Borrow, code, &args);

        let handles = self.to_handles();
        selection::warn_if_empty("try_with_all", &handles);
        call_each(&handles, &closure).into_try_call_all()
    }

    /// Repeats [`with_all`](Self::with_all) until all objects give the same answer, and returns
    /// that answer. As in [`PeerSlice::agree`](crate::PeerSlice::agree), `false`, `None` and an
    /// error of `function` mean "not yet".
    ///
    /// # Errors
    /// `is_timeout` after `limit`, with the last answers or errors. `is_badarg` if there are no
    /// handles. Any other error ends the wait, also that of a node which is down. That error also
    /// shows what the other objects have answered.
    #[track_caller]
    fn agree<A, F, R, M>(
        &self,
        limit: Duration,
        args: A,
        function: F,
    ) -> impl Future<Output = Result<R::Output, Error>> + use<Self, T, A, F, R, M>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(&mut T, A) -> R,
        R: RemoteResult<M, Output: PartialEq + Debug>,
    {
        refuse_captures!(F);
        const {
            assert!(
                size_of::<R>() != 0,
                "the closure of `agree` returns nothing, on which all objects would agree at once: \
                 remove the `;` after its last expression"
            )
        }
        let code = object_code::borrowing(function);
        let closure = object_closure::<F>(ObjectRole::Borrow, code, &args);

        let handles = self.to_handles();
        selection::warn_if_empty("agree", &handles);
        let agreement = Agreement {
            peers: handles.iter().map(Remote::peer).collect(),
            limit,
            is_transient: |kind| *kind == DetailedKind::Returned,
            asks_nothing: false,
            caller: Location::caller(),
        };
        agreement.wait(move |_| call_each(&handles, &closure).into_call_all())
    }

    /// Asks these objects at once, as [`Remote::with_ref`] does, and returns the node of one that
    /// says yes. It copes with nodes that are down, paused or cut off, so it can find the node that
    /// has a role of a nemesis:
    /// `.role("leader", || members.find_peer((), async |member, ()| member.leads()))`.
    ///
    /// `false`, `None` and any other default value mean no, and so does an error. Among the other
    /// answers, the greatest wins, and among equal ones the first. So let a leader answer with
    /// `Some(term)`, and a leader that does not know of its successor loses.
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    ///
    /// #[peer_test(nodes = 3)]
    /// async fn the_newest_leader_wins(nodes: Nodes) -> peer::Result {
    ///     let terms = nodes.hold_all((), async |me, ()| Ok(me.rank())).await?;
    ///     nodes[2].pause().await?;
    ///
    ///     let leader = terms.find_peer((), async |term, ()| Some(*term)).await?;
    ///     assert_eq!(leader.node(), nodes[1].node());
    ///     Ok(())
    /// }
    /// ```
    ///
    /// A paused node is not asked. After the first yes, the other objects have 200 ms to answer.
    /// This method asks only once; to wait for a yes, pass it to [`eventually`](crate::eventually).
    ///
    /// # Errors
    /// `is_returned` if no object says yes within the time limit of a call. The error has the answer
    /// or the error of each.
    #[doc(alias = "leader", alias = "role")]
    #[track_caller]
    fn find_peer<A, F, R, M>(
        &self,
        args: A,
        function: F,
    ) -> impl Future<Output = Result<Peer, Error>> + use<Self, T, A, F, R, M>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(&T, A) -> R,
        R: RemoteResult<M, Output: Ord + Default + Debug>,
    {
        refuse_captures!(F);
        const {
            assert!(
                size_of::<R>() != 0,
                "the closure of `find_peer` returns nothing, so no object could say yes: remove \
                 the `;` after its last expression"
            )
        }
        let code = object_code::sharing(function);
        let closure = object_closure::<F>(ObjectRole::Borrow, code, &args);

        let handles = self.to_handles();
        selection::warn_if_empty("find_peer", &handles);
        object_search::find_peer::<T, R::Output>(handles, closure)
    }
}

impl<T: 'static> RemoteSlice<T> for [Remote<T>] {}
impl<T: 'static> RemoteSlice<T> for [&Remote<T>] {}

mod sealed {
    use crate::control::remote::Remote;

    pub trait Handles<T> {
        fn to_handles(&self) -> Vec<Remote<T>>;
    }

    impl<T, H: std::borrow::Borrow<Remote<T>>> Handles<T> for [H] {
        fn to_handles(&self) -> Vec<Remote<T>> {
            self.iter().map(|handle| handle.borrow().clone()).collect()
        }
    }
}

fn call_each<T: 'static, R: Serialize + DeserializeOwned>(
    handles: &[Remote<T>],
    closure: &ObjectClosure,
) -> CallBatch<R> {
    let calls = handles.iter().map(|handle| handle.call(closure)).collect();
    CallBatch::to_objects(closure.name.clone(), calls)
}
