//! The closure of `Ready::Check` and `Ready::CheckIp`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::panic::{AssertUnwindSafe, Location};
use std::pin::Pin;
use std::sync::Arc;

use peer_base::util::{io_thread, threads};

use crate::options::look::Look;
use crate::options::poll_result::run_attempt;

/// The future of one call to the closure. [`ReadyCheck::call`] describes its output.
type CheckFuture = Pin<Box<dyn Future<Output = Result<Option<String>, String>>>>;

/// The closure is `None` only while this value is being dropped.
struct CheckClosure(Option<Box<dyn Fn(IpAddr) -> CheckFuture + Send + Sync>>);

/// Dropping the closure's captured values may block or panic, so the I/O thread hands the closure
/// to another thread to drop.
impl Drop for CheckClosure {
    fn drop(&mut self) {
        if io_thread::is_current() {
            let closure = self.0.take();
            // If no thread can start, the closure is dropped here.
            let _ = threads::spawn("peer-ready", move || drop(closure));
        }
    }
}

#[derive(Clone)]
pub(crate) struct ReadyCheck {
    /// The user's closure. `AssertUnwindSafe` is sound here: a panic in the closure fails the
    /// start, so no code sees the state that the panic leaves behind.
    closure: Arc<AssertUnwindSafe<CheckClosure>>,
    location: &'static Location<'static>,
    /// The address of the peer, which the closure receives.
    pub(crate) ip: IpAddr,
    pub(crate) needs_ip: bool,
}

impl ReadyCheck {
    #[track_caller]
    pub(super) fn without_ip<L: Look + 'static>(
        check: impl AsyncFn() -> L + Send + Sync + 'static,
    ) -> Self {
        let mut ready_check = Self::with_ip(async move |_| check().await);
        ready_check.needs_ip = false;
        ready_check
    }

    /// Boxes the closure, and records the caller's location, by which errors name the check.
    #[track_caller]
    pub(super) fn with_ip<L: Look + 'static>(
        check: impl AsyncFn(IpAddr) -> L + Send + Sync + 'static,
    ) -> Self {
        let check = Arc::new(check);
        let call = move |ip| -> CheckFuture {
            let check = Arc::clone(&check);
            Box::pin(async move {
                let success = run_attempt(Box::pin(check(ip))).await?;
                Ok(success.ambiguity)
            })
        };

        let closure = Arc::new(AssertUnwindSafe(CheckClosure(Some(Box::new(call)))));
        Self {
            closure,
            location: Location::caller(),
            // The start replaces this with the address of the peer.
            ip: Ipv4Addr::LOCALHOST.into(),
            needs_ip: true,
        }
    }

    /// Calls the closure once. This runs user code, so never poll the future on the I/O thread.
    ///
    /// `Ok` means "ready", and describes the closure's result if that is ambiguous. `Err` means
    /// "not ready", and holds the closure's result as text.
    pub(crate) async fn call(&self) -> Result<Option<String>, String> {
        let CheckClosure(Some(closure)) = &**self.closure else {
            return Err("it was dropped".to_owned());
        };
        closure(self.ip).await
    }
}

/// Two checks are equal if they share the same closure, as clones do.
impl PartialEq for ReadyCheck {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.closure, &other.closure)
    }
}

impl Eq for ReadyCheck {}

impl fmt::Display for ReadyCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the closure at {}:{}",
            self.location.file(),
            self.location.line()
        )
    }
}

impl fmt::Debug for ReadyCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
