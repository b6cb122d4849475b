//! The network of a scope, if it has one.

mod joining;
pub(crate) mod session;
mod start;

use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_node::diag::error::{Error, ErrorKind};

pub(crate) use self::joining::{connect_from, enter};
use self::session::Session;
use self::start::start;
use crate::api::options::{Endpoint, StartOptions};
use crate::net::report::NetworkReport;

/// The environment variable that can turn the seccomp filter off.
const FILTER: &str = "PEER_NET_FILTER";

/// A scope's network session, if any. Holds an error if the scope requires a network that could not be started.
#[derive(Default)]
pub(crate) struct ScopeNetwork(Mutex<Option<Result<Arc<Session>, Error>>>);

impl ScopeNetwork {
    /// Creates the state for a nested scope, which shares the network of the `outer` scope.
    pub(crate) fn inside(outer: Option<&Self>) -> Self {
        let outer = outer.and_then(|outer| outer.0.lock().clone());
        Self(Mutex::new(outer.map(|session| session.map(|session| session.inner()))))
    }

    /// Starts a separate network for this scope. If the start fails, every later use of the network in this scope
    /// returns that error.
    pub(crate) async fn require(&self, on_lost: impl FnOnce(String) + Send + 'static) {
        let started = start(on_lost).await;
        *self.0.lock() = Some(started);
    }

    /// Starts a network for a scope that is already running. On failure, the scope is left unchanged.
    pub(crate) async fn create(&self, on_lost: impl FnOnce(String) + Send + 'static) -> Result<Arc<Session>, Error> {
        let session = start(on_lost).await?;
        let mut own = self.0.lock();
        let ready = match *own {
            None => install_filter(),
            Some(_) => Err(Error::new(ErrorKind::BadOption, "creating a network", "this scope has one already")
                .hint("use `Net::current()`")),
        };
        ready.inspect_err(|_| session.end())?;
        *own = Some(Ok(Arc::clone(&session)));
        Ok(session)
    }

    pub(crate) fn session(&self) -> Result<Option<Arc<Session>>, Error> {
        self.0.lock().clone().transpose()
    }

    /// Makes test networks reachable from this thread, and from the threads and processes that this thread starts. Does
    /// nothing if the scope has no network.
    pub(crate) fn redirect_thread(&self) -> Result<(), Error> {
        self.session()?.map_or(Ok(()), |_| install_filter())
    }

    pub(crate) fn reserve(&self) -> Result<Option<Endpoint>, Error> {
        self.session()?.map(|session| session.reserve()).transpose()
    }

    /// Reserves a network endpoint for a new peer, unless its option `network` is already set.
    pub(crate) fn place(&self, options: &mut StartOptions) -> Result<(), Error> {
        match (options.network, self.session()?) {
            (Some(None), _) | (None, None) => {}
            (Some(Some(_)), _) => joining::verify(options)?,
            (None, Some(session)) => {
                joining::verify(options)?;
                options.network = Some(Some(session.reserve()?));
            }
        }
        if let (Some(session), Some(endpoint), Some(label)) = (self.session()?, options.endpoint(), &options.label) {
            session.label(endpoint, label);
        }
        Ok(())
    }

    /// Builds the network's part of the test report. Blocks until the switch answers, and fails if the switch is lost.
    pub(crate) fn report(&self, has_failed: bool) -> Result<NetworkReport, Error> {
        let Ok(Some(session)) = self.session() else { return Ok(NetworkReport::default()) };
        session.report(has_failed).map_err(|error| Error::new(ErrorKind::Io, "the network", error.to_string()))
    }

    /// Returns the seed of the network's random packet losses.
    pub(crate) fn seed(&self) -> Option<u64> {
        Some(self.session().ok()??.seed())
    }

    /// Heals the scope's network faults, so that its peers can shut down cleanly.
    pub(crate) async fn heal_at_end(&self) {
        if let Ok(Some(session)) = self.session() {
            session.close().await;
        }
    }

    pub(crate) fn end(&self) {
        if let Ok(Some(session)) = self.session() {
            session.end();
        }
    }
}

fn install_filter() -> Result<(), Error> {
    if setting::text(FILTER).is_some_and(|value| setting::is_off(&value)) {
        return Ok(());
    }
    peer_switch::redirect_thread()
        .map_err(|it| Error::new(ErrorKind::NotAvailable, "joining a network", it.to_string()))
}
