//! Begins a call, so that the test can interrupt its function.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use peer_node::diag::error::Error;

use super::call::Call;

impl<R> Call<R> {
    /// Sends the call, and waits until its function has begun in the node. Await the result of that
    /// to get the function's result, or drop it to let the function run on by itself. That holds for
    /// [`with_ref`](crate::Remote::with_ref), too, unless the test has begun to await the result.
    ///
    /// Use it to kill, pause or cut off a node in the middle of a function:
    ///
    /// ```test_harness
    /// use peer::prelude::*;
    ///
    /// #[peer_test(nodes = 1, strict)]
    /// async fn a_kill_interrupts_the_writer(nodes: Nodes) -> peer::Result {
    ///     let log = nodes[0].hold((), async |()| Ok(Vec::new())).await?;
    ///     let write = log.with((), async |log, ()| loop {
    ///         log.push(0_u8);
    ///         tokio::time::sleep(Duration::from_millis(1)).await;
    ///     });
    ///
    ///     let writing = write.begin().await?;
    ///     nodes[0].kill().await?;
    ///     assert!(writing.await.unwrap_err().is_noconnection());
    ///     Ok(())
    /// }
    /// ```
    ///
    /// By then, the function has its object, and has run up to the first `await` at which it waits.
    /// If it blocks or computes for 20 ms before that, the wait ends without knowing how far it has
    /// come. To wait for a certain point, let the function send a message from there.
    ///
    /// The call's time limit applies to this wait, and again from the first poll of the
    /// [`BegunCall`].
    ///
    /// # Errors
    /// The errors of a [call](crate::Peer::call) that come before its function has begun.
    /// `is_undef` if the node runs another executable, and `is_badarg` if this call has been polled.
    pub async fn begin(mut self) -> Result<BegunCall<R>, Error> {
        let begun = self.untyped().send_and_watch()?;
        if begun.await.is_ok() {
            return Ok(BegunCall {
                call: self,
                is_awaited: false,
            });
        }

        match self.await {
            Err(error) => Err(error),
            Ok(_) => unreachable!("a result counts as the beginning of its call"),
        }
    }
}

/// A call whose function has begun, as [`Call::begin`] returns it. It is a `'static` future for the
/// function's result. If it is dropped, the function runs on, and its error is a
/// [warning](crate::Warning::Lost).
pub struct BegunCall<R> {
    call: Call<R>,
    is_awaited: bool,
}

impl<R> Future for BegunCall<R> {
    type Output = Result<R, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if !std::mem::replace(&mut self.is_awaited, true) {
            self.call.untyped().restart_time_limit();
        }
        Pin::new(&mut self.call).poll(cx)
    }
}

impl<R> Drop for BegunCall<R> {
    fn drop(&mut self) {
        if !self.is_awaited {
            self.call.untyped().detach();
        }
    }
}

impl<R> fmt::Debug for BegunCall<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BegunCall").field(&self.call).finish()
    }
}
