//! Waits for a future from synchronous code.

use std::future::IntoFuture;

use peer_base::util::threads;

/// Blocks the calling thread until `future` completes, and returns its output. It is the
/// synchronous form of `.await` for every future of this crate.
///
/// This function needs no runtime and starts none, so it works on every thread: in a synchronous
/// test, in `Drop`, in the initializer of a static, and inside a tokio runtime. Inside a runtime,
/// it also blocks the other tasks of the calling thread.
///
/// The `Drop` of a `thread_local!` is a special case, because tokio's own thread-locals may already
/// be destroyed. Only the futures of `kill` and `stop` are guaranteed to work there.
///
/// This function is not meant for the futures of other crates. Futures that need tokio's timers or
/// sockets panic without a runtime, and can hang if this call blocks the only thread of their
/// runtime.
///
/// ```
/// use peer::prelude::*;
///
/// struct Server(Peer);
///
/// impl Drop for Server {
///     fn drop(&mut self) {
///         let _ = peer::block_on(self.0.stop());
///     }
/// }
///
/// # fn main() -> peer::Result {
/// let server = Server(peer::block_on(
///     ct_peer!({ program: "sleep", args: ["60"] }),
/// )?);
/// assert_eq!(server.0.state(), PeerState::Running);
/// # Ok(()) }
/// ```
pub fn block_on<F: IntoFuture>(future: F) -> F::Output {
    // Disable tokio's cooperative budget. Only the scheduler can wake a task that has used up its
    // budget, and this function blocks the scheduler's thread.
    let future = Box::pin(future.into_future());
    threads::block_on(tokio::task::unconstrained(future))
}
