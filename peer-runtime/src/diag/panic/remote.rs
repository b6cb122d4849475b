//! A panic in a node, as the origin sees it.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, UnwindSafe};
use std::sync::{Arc, LazyLock, Weak};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::hook::{self, UNKNOWN};
use super::payload::{message, quietly};

/// The line before the backtrace in the text of a remote panic.
pub(crate) const REMOTE_BACKTRACE: &str = "remote backtrace:";

/// A panic in a remote function: its message, location and backtrace. OTP raises it again in the caller.
///
/// ```
/// use peer::prelude::*;
/// #[remote]
/// fn divide(a: u32, b: u32) -> u32 { a / b }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = peer::start(()).await?;
/// let error = peer.call(divide, (1, 0)).await.unwrap_err();
/// let panic = error.panic().expect("the function panicked");
/// assert_eq!(panic.message(), "attempt to divide by zero");
/// assert!(panic.location().contains(".rs:"));
/// assert!(panic.backtrace().contains("divide"));
/// # peer.stop().await?; Ok(()) }
/// ```
///
/// Serialization drops the backtrace.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemotePanic {
    message: String,
    location: String,
    /// The number of its record in the node; `None` if no panic hook ran.
    number: Option<u64>,
    /// Set by the origin.
    #[serde(skip)]
    backtrace: Option<Arc<RemoteBacktrace>>,
}

/// A backtrace that stays in its node until it is read.
pub(crate) type RemoteBacktrace = LazyLock<String, Box<dyn FnOnce() -> String + Send + UnwindSafe>>;

impl RemotePanic {
    /// The message of the panic.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Where it happened: `file:line:column`, or `unknown place`.
    pub fn location(&self) -> &str {
        &self.location
    }

    /// The remote backtrace as text, without the frames of this crate.
    ///
    /// The first use fetches it from the node, which may take a second. [`Peer::stop`](crate::Peer::stop) and the end
    /// of the scope fetch it before they end the node. It is empty if the node goes down in any other way before the
    /// first use.
    pub fn backtrace(&self) -> &str {
        self.backtrace.as_deref().map_or("", |text| text.as_str())
    }

    /// A panic whose node has sent the backtrace with it.
    pub(crate) fn with_backtrace(message: String, location: String, backtrace: String) -> Self {
        Self { message, location, number: None, backtrace: Some(Arc::new(LazyLock::new(Box::new(|| backtrace)))) }
    }

    /// Makes the first read of the backtrace call `fetch`, with the number of the panic in its node.
    pub(crate) fn fetch_with(
        &mut self,
        fetch: impl FnOnce(u64) -> String + Send + 'static,
    ) -> Option<Weak<RemoteBacktrace>> {
        let number = self.number?;
        let fetch = AssertUnwindSafe(move || fetch(number));
        let backtrace = self.backtrace.insert(Arc::new(LazyLock::new(Box::new(fetch))));
        Some(Arc::downgrade(backtrace))
    }
}

/// Compares number, location and message, but not the backtrace.
impl PartialEq for RemotePanic {
    fn eq(&self, other: &Self) -> bool {
        (self.number, &self.location, &self.message) == (other.number, &other.location, &other.message)
    }
}

impl Eq for RemotePanic {}

impl fmt::Display for RemotePanic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "panicked at {}:\n{}", self.location, self.message)?;
        match self.backtrace() {
            "" => Ok(()),
            backtrace => write!(f, "\n{REMOTE_BACKTRACE}\n{backtrace}"),
        }
    }
}

/// The panic of a caught payload, with the location from the newest record of the same message.
pub(crate) fn caught(payload: Box<dyn Any + Send>) -> RemotePanic {
    caught_at(payload).0
}

/// The panic of a caught payload, as [`caught`] returns it, and when it happened.
pub(crate) fn caught_at(payload: Box<dyn Any + Send>) -> (RemotePanic, SystemTime) {
    let message = message(&*payload);
    quietly(|| drop(payload));
    // There is no record after `resume_unwind`, which runs no hook.
    let (location, number, at) = match hook::catch(&message) {
        Some(record) => (record.location, Some(record.number), record.at),
        None => (UNKNOWN.to_owned(), None, SystemTime::now()),
    };
    (RemotePanic { message, location, number, backtrace: None }, at)
}
