//! The handle to an object that stays in its node.

use std::any::type_name;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use peer_base::os::portable_fn::NotPortable;
use peer_node::diag::failure::Failure;
use peer_node::protocol::registry::{RemoteResult, object_code};
use peer_node::protocol::wire::closure::ObjectCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::peer::Peer;
use crate::calls::call::Call;
use crate::calls::object::{HeldObject, ObjectClosure, ObjectRole};
use crate::calls::send::SharedArguments;
use crate::link::call_name::{CallName, ClosureSource};

/// Fails to compile if a closure of this type captures something. This is a macro so that the
/// compiler's error points at the user's call of the method.
macro_rules! refuse_captures {
    ($closure:ty) => {
        const {
            assert!(
                !peer_base::os::portable_fn::has_data::<$closure>(),
                "a closure that runs in a node cannot capture a variable: pass the value as its \
                 argument, as in `object.with(key, async |object, key| ..)`"
            )
        }
    };
}
pub(crate) use refuse_captures;

/// A handle to an object of the type `T` that stays in a node. [`Peer::hold`] makes one object, and
/// [`hold_all`](crate::PeerSlice::hold_all) makes one in each node.
///
/// ```test_harness
/// use peer::prelude::*;
/// use std::collections::BTreeSet;
///
/// #[peer_test(nodes = 1)]
/// async fn keeps_a_set(nodes: Nodes) -> peer::Result {
///     let set = nodes[0].hold((), async |()| Ok(BTreeSet::new())).await?;
///     assert!(set.with(7_u32, async |set, n| set.insert(n)).await?);
///     assert_eq!(set.with((), async |set, ()| set.len()).await?, 1);
///     Ok(())
/// }
/// ```
///
/// `T` needs neither serde nor `Send`. The object is made, used and dropped on a thread of its
/// own. There it can use tokio's timers, sockets, `spawn` and `spawn_local`. It may also block, or
/// own another runtime, as many synchronous clients do.
///
/// # Closures
/// Each method takes an async closure that captures nothing, or an async function. Its argument is
/// one owned serde value: use a tuple for several, and a `String` for a `&str`. A closure that
/// captures a variable fails in `cargo build` and `cargo test`, although `cargo check` accepts it.
/// Like all [closures](Peer::call), these need a node that runs the test's own executable.
///
/// An object cannot borrow from another one. To hold a lock guard, use an owned one such as
/// `OwnedMutexGuard`, or `Box::leak` what it borrows.
///
/// These are [calls](Peer::call) like any other, with the same values, errors and time limit.
///
/// # Calls take turns
/// The calls of [`with`](Self::with) on one object run one after the other, in the order in which
/// they were sent. A call that has timed out keeps the object until it ends. So do not wait inside
/// `with` for something that only a later call can cause. A call that times out while it waits for
/// its turn is a [warning](crate::Warning::Call). After a panic, the object stays as the closure has
/// left it.
///
/// The calls of [`with_ref`](Self::with_ref) run concurrently, and take turns only with those of
/// `with`.
///
/// # Blocking code
/// Code that blocks its thread holds up the tasks that it has started with `spawn_local`, but no
/// other objects. If a node has more than 256 objects and running async closures, they share
/// threads, and only an `await` lets the others run.
///
/// As in any task, tokio lets a closure use its channels and sockets 128 times without yielding. A
/// client that blocks in another executor than tokio's can use that up, and then spins. Run such a
/// client inside `tokio::task::unconstrained(async { .. }).await`.
///
/// # The end of an object
/// Clones refer to the same object. When the last one is dropped, the node drops the object, once
/// its pending calls have ended. Objects end one after the other, in the order in which the test
/// drops them. The test's next call or cast to any node waits for that, and so do a stop, a restart
/// and the end of the test. A kill, a power loss and a pause wait, too, unless the last destructor
/// is already running. Other code goes on meanwhile, so await [`release`](Self::release) before the
/// test itself binds the object's port, takes its lock or sends a signal.
///
/// If the test makes no call, the node learns of the drop within 0.2 s. After that, a kill or a
/// pause can interrupt the destructor. [`signal`](Peer::signal) never waits for a drop.
///
/// Each object gets 5 s. A destructor that needs longer is a [warning](crate::Warning::Object), and
/// so is [its panic](crate::Warning::Panic). A call waits as long for an abandoned call that still
/// uses the object. A stop and the end of the test wait only for destructors, with all faults still
/// in effect. Nothing waits for an object in a paused node, for a handle in a static, or at the end
/// of the test for a handle that a spawned task still has. The objects of a failing test stay until
/// its report has inspected the nodes.
///
/// The compiler warns of a discarded handle, except after `let _ =`.
///
/// # Kills and restarts
/// A kill, a stop or a restart of the node ends a held object without its destructor. Later calls
/// fail with `is_noconnection`. After the test's own [`restart`](Peer::restart),
/// [`hold_again`](Self::hold_again) makes a new object.
///
/// If a nemesis or the final phase of a history restarts the node, its objects *come back*, and
/// their handles work again. The functions that made them run once more with the same arguments:
/// after the test's `each` function, and one after the other, in the order in which the objects were
/// made. If such a function returns an error, panics or hangs, the restart fails. It may take as
/// long as the `recovery` of the nemesis or the history, or as the time limit of its `hold`.
///
/// An object does not come back if the test has dropped it, has called [`release`](Self::release)
/// even in vain, or has restarted the node itself since it was made. Neither does an object that
/// `each` has made, because `each` runs again.
#[must_use = "the node drops the object with its last handle; keep it, as in `let _object = ..`"]
pub struct Remote<T> {
    object: Arc<HeldObject>,
    object_type: PhantomData<fn() -> T>,
}

impl Peer {
    /// Runs `make` in the node, keeps the object that it returns there, and returns a handle to it.
    /// [`Remote`] has an example, and the rules for the closure.
    ///
    /// # Errors
    /// The same as [`call`](Self::call). `is_returned` if `make` returns an error.
    #[track_caller]
    pub fn hold<T, A, F>(&self, args: A, make: F) -> Call<Remote<T>>
    where
        T: 'static,
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(A) -> Result<T, Failure>,
    {
        refuse_captures!(F);
        let code = object_code::making(make);
        Remote::make(self, object_closure::<F>(ObjectRole::Make, code, &args))
    }
}

impl<T: 'static> Remote<T> {
    /// Runs `function` in the node with the object and `args`, and returns its result.
    ///
    /// If the result is a `peer::Result`, an `anyhow::Result` or has a boxed error, its `Err` fails
    /// the call. A closure that uses `?` can end with [`peer::ok`](crate::ok).
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    /// use std::net::TcpListener;
    ///
    /// #[peer_test(nodes = 1)]
    /// async fn listens(nodes: Nodes) -> peer::Result {
    ///     let listener = nodes[0]
    ///         .hold((), async |()| Ok(TcpListener::bind(peer::node::addr(0))?))
    ///         .await?;
    ///     let address = listener
    ///         .with((), async |listener, ()| peer::ok(listener.local_addr()?))
    ///         .await?;
    ///     std::net::TcpStream::connect(address)?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// The same as [`Peer::call`], and [`ErrorKind::Released`](crate::ErrorKind::Released) after a
    /// release. If the call times out because an earlier one uses the object, the error names that.
    #[track_caller]
    pub fn with<A, F, R, M>(&self, args: A, function: F) -> Call<R::Output>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(&mut T, A) -> R,
        R: RemoteResult<M>,
    {
        refuse_captures!(F);
        let code = object_code::borrowing(function);
        self.call(&object_closure::<F>(ObjectRole::Borrow, code, &args))
    }

    /// Like [`with`](Self::with), but `function` gets `&T`, and runs concurrently with the other
    /// calls of `with_ref`. Use it for a handle whose methods take `&self`, and for the requests of
    /// a history, which finds no race between calls that take turns.
    ///
    /// If the call times out or its future is dropped, the node drops the future of `function`,
    /// before a later call on this object begins. The function runs on only if the test drops the
    /// result of [`Call::begin`] without ever awaiting it.
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    /// use tokio::sync::Barrier;
    ///
    /// #[peer_test(nodes = 1)]
    /// async fn two_calls_meet(nodes: Nodes) -> peer::Result {
    ///     let barrier = nodes[0].hold(2, async |n| Ok(Barrier::new(n))).await?;
    ///     let arrive = || barrier.with_ref((), async |barrier, ()| barrier.wait().await.is_leader());
    ///
    ///     let (first, second) = tokio::try_join!(arrive(), arrive())?;
    ///     assert_ne!(first, second);
    ///     Ok(())
    /// }
    /// ```
    ///
    /// The calls share the object's thread, as the futures of `join!` do. So they interleave at
    /// their `await`s, and `T` need not be `Sync`. A call that blocks holds up the others.
    ///
    /// # Finding a deadlock
    /// A cancelled call releases its locks and closes its connections before a report can inspect
    /// the nodes. So after a time-out, the report shows where the call has waited, but not the chain
    /// of waits or the deadlock that it was part of. To see those, keep the call running until the
    /// test fails:
    ///
    /// - Give the call `.timeout(peer::UNLIMITED)`, and let the test's timetrap expire, as with
    ///   `#[peer_test(timetrap = "10s")]`. The report then inspects the nodes before it drops the call.
    /// - Or use [`with`](Self::with), which runs on after a time-out, if the calls of the object can
    ///   take turns.
    ///
    /// # Errors
    /// The same as [`with`](Self::with).
    #[doc(alias = "concurrent")]
    #[track_caller]
    pub fn with_ref<A, F, R, M>(&self, args: A, function: F) -> Call<R::Output>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(&T, A) -> R,
        R: RemoteResult<M>,
    {
        refuse_captures!(F);
        let code = object_code::sharing(function);
        self.call(&object_closure::<F>(ObjectRole::Borrow, code, &args))
    }

    /// Drops the object in its node, after its earlier calls. The call ends once the destructor has
    /// returned.
    ///
    /// # Errors
    /// The same as [`with`](Self::with). `is_panic` if the destructor panics.
    #[doc(alias = "drop")]
    #[track_caller]
    pub fn release(&self) -> Call<()> {
        let code = object_code::consuming(async |object: T, ()| drop(object));
        let source = ClosureSource::of::<T>();

        let mut name = CallName::new(format!("release at {}", source.sent_at));
        name.closure = Some(source);
        self.call(&ObjectClosure {
            role: ObjectRole::Release,
            name,
            code,
            arguments: SharedArguments::of(&()),
        })
    }

    /// Like [`release`](Self::release), but gives the object to `function`, and returns its result.
    /// Use it for a method that takes `self`, such as a graceful shutdown.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::ct_peer!().await?;
    /// let task = node.hold((), async |()| Ok(tokio::spawn(async { 7 })));
    /// let task = task.await?;
    /// let joined = task.release_with((), async |task, ()| peer::ok(task.await?));
    /// assert_eq!(joined.await?, 7);
    /// # node.stop().await?; Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The same as [`with`](Self::with). The object is released even if `function` fails.
    #[track_caller]
    pub fn release_with<A, F, R, M>(&self, args: A, function: F) -> Call<R::Output>
    where
        A: Serialize + DeserializeOwned + 'static,
        F: AsyncFn(T, A) -> R,
        R: RemoteResult<M>,
    {
        refuse_captures!(F);
        let code = object_code::consuming(function);
        self.call(&object_closure::<F>(ObjectRole::Release, code, &args))
    }

    /// Makes a new object in the node's current process, with the closure and the arguments that
    /// made this one. Use it after the test's own restart. It does not release this object.
    ///
    /// After a restart by a nemesis or by the final phase of a history, the object comes back by
    /// itself. The first `hold_again` then only waits for that, and returns a handle to it.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::ct_peer!().await?;
    /// let list = node.hold(3, async |n| Ok(vec![0_u8; n])).await?;
    /// node.restart().await?;
    /// let list = list.hold_again().await?;
    /// assert_eq!(list.with((), async |list, ()| list.len()).await?, 3);
    /// # node.stop().await?; Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The same as [`Peer::hold`].
    pub fn hold_again(&self) -> Call<Self> {
        if self.object.has_unclaimed_comeback() {
            return Self::hand_out(Arc::clone(&self.object));
        }

        self.object.record_replacement();
        Self::make(&self.peer(), self.object.maker.clone())
    }

    /// Returns the peer in which the object was made.
    pub fn peer(&self) -> Peer {
        Peer::from_handle(Arc::clone(&self.object.handle))
    }

    pub(crate) fn make(peer: &Peer, maker: ObjectClosure) -> Call<Self> {
        let object = HeldObject::new(Arc::clone(&peer.handle), type_name::<T>(), maker);
        Self::hand_out(object)
    }

    /// Returns the call that makes `object` unless its node has it, and returns a handle to it.
    fn hand_out(object: Arc<HeldObject>) -> Call<Self> {
        Call::making(object, |object| {
            object.record_handed_out();
            Self {
                object,
                object_type: PhantomData,
            }
        })
    }

    pub(crate) fn call<R: Serialize + DeserializeOwned>(&self, closure: &ObjectClosure) -> Call<R> {
        Call::on_object(&self.object, closure)
    }
}

/// Describes the caller's closure of the type `F`, which `code` wraps.
#[track_caller]
pub(crate) fn object_closure<F>(
    role: ObjectRole,
    code: Result<ObjectCode, NotPortable>,
    args: &impl Serialize,
) -> ObjectClosure {
    ObjectClosure {
        role,
        name: CallName::of_closure(ClosureSource::of::<F>()),
        code,
        arguments: SharedArguments::of(args),
    }
}

impl<T> Clone for Remote<T> {
    fn clone(&self) -> Self {
        Self {
            object: Arc::clone(&self.object),
            object_type: PhantomData,
        }
    }
}

impl<T> fmt::Debug for Remote<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Remote")
            .field("type", &self.object.type_name)
            .field("node", &self.object.handle.id().name)
            .finish_non_exhaustive()
    }
}
