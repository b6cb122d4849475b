//! The network of a scope, if it has one.

use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use peer_node::api::ip;
use peer_node::diag::error::{Error, ErrorKind};

use super::network_session::{NetworkReport, OnSwitchLost, ScopeNetworkSession};
use super::provider::start_network;
use crate::options::{Connection, Endpoint, Exec, Launcher, StartOptions};

const OUTSIDE_NETWORK_HINT: &str =
    "add the option `network: None` to start this peer outside the network";

/// A scope's network session, if any. Holds an error if the scope requires a network that could not
/// be started.
#[derive(Default)]
pub struct ScopeNetwork(Mutex<Option<Result<Arc<dyn ScopeNetworkSession>, Error>>>);

impl ScopeNetwork {
    /// Creates the state for a nested scope, which shares the network of the `outer` scope.
    pub(crate) fn nested_in(outer: Option<&Self>) -> Self {
        let outer = outer.and_then(|outer| outer.0.lock().clone());
        Self(Mutex::new(outer.map(|session| {
            session.map(|session| session.nested_session())
        })))
    }

    /// Starts a separate network for this scope. If the start fails, every later use of the network
    /// in this scope returns that error. `seed` overrides `PEER_SEED`.
    pub async fn start_required(&self, on_lost: OnSwitchLost, seed: Option<u64>) {
        let started = start_network(on_lost, seed).await;
        *self.0.lock() = Some(started);
    }

    /// Starts a network for a scope that is already running. On failure, the scope is left
    /// unchanged.
    pub async fn create(&self, on_lost: OnSwitchLost) -> Result<(), Error> {
        let session = start_network(on_lost, None).await?;
        let mut own = self.0.lock();
        let ready = match *own {
            None => session.redirect_thread(),
            Some(_) => Err(Error::new(
                ErrorKind::BadOption,
                "creating a network",
                "this scope has one already",
            )
            .hint("use `Net::current()`")),
        };
        ready.inspect_err(|_| session.end())?;
        *own = Some(Ok(session));
        Ok(())
    }

    pub fn session(&self) -> Result<Option<Arc<dyn ScopeNetworkSession>>, Error> {
        self.0.lock().clone().transpose()
    }

    /// Makes test networks reachable from this thread, and from the threads and processes that this
    /// thread starts. Does nothing if the scope has no network.
    pub fn redirect_thread(&self) -> Result<(), Error> {
        self.session()?
            .map_or(Ok(()), |session| session.redirect_thread())
    }

    pub fn reserve_endpoint(&self) -> Result<Option<Endpoint>, Error> {
        self.session()?
            .map(|session| session.reserve_endpoint())
            .transpose()
    }

    /// Reserves a network endpoint for a new peer, unless its option `network` is already set.
    pub(crate) fn assign_endpoint(
        &self,
        options: &mut StartOptions,
        label: Option<&Arc<str>>,
    ) -> Result<(), Error> {
        match (options.network, self.session()?) {
            (Some(None), _) | (None, None) => {}
            (Some(Some(_)), _) => verify_member_options(options)?,
            (None, Some(session)) => {
                verify_member_options(options)?;
                options.network = Some(Some(session.reserve_endpoint()?));
            }
        }
        if let (Some(session), Some(endpoint), Some(label)) =
            (self.session()?, options.endpoint(), label)
        {
            session.label_endpoint(endpoint, label);
        }
        Ok(())
    }

    /// Builds the network's part of the test report. Blocks until the switch answers, and fails if
    /// the switch is lost.
    pub fn report(&self, has_failed: bool) -> Result<NetworkReport, Error> {
        let Ok(Some(session)) = self.session() else {
            return Ok(NetworkReport::default());
        };
        session
            .report(has_failed)
            .map_err(|error| Error::new(ErrorKind::Io, "the network", error.to_string()))
    }

    /// Returns the seed of the network's random packet losses.
    pub fn seed(&self) -> Option<u64> {
        Some(self.session().ok()??.seed())
    }

    /// Heals the scope's network faults, so that its peers can shut down cleanly.
    pub(crate) async fn heal_at_end(&self) {
        if let Ok(Some(session)) = self.session() {
            session.heal_and_close().await;
        }
    }

    pub(crate) fn end(&self) {
        if let Ok(Some(session)) = self.session() {
            session.end();
        }
    }
}

/// Refuses the options that a peer in a network cannot have.
fn verify_member_options(options: &StartOptions) -> Result<(), Error> {
    let elsewhere = "a peer in a `network` must run on this machine";
    if let Some(host) = options
        .on
        .as_ref()
        .filter(|host| host.launcher != Launcher::Here)
    {
        return Err(Error::option("on", host, elsewhere).hint(OUTSIDE_NETWORK_HINT));
    }
    for (option, command) in [("exec", &options.exec), ("program", &options.program)] {
        if let Some(launcher) = command.as_ref().and_then(Exec::launcher) {
            return Err(Error::option(option, launcher, elsewhere).hint(OUTSIDE_NETWORK_HINT));
        }
    }
    if options.connection != Connection::StandardIo {
        let problem = "a peer in a `network` must be controlled over standard I/O, which network \
                       faults do not affect";
        return Err(
            Error::option("connection", format!("{:?}", options.connection), problem)
                .hint("remove this option"),
        );
    }
    if options.env.iter().any(|(name, _)| name == ip::VARIABLE) {
        return Err(
            Error::option("env", ip::VARIABLE, "the `network` sets the address")
                .hint("remove this variable"),
        );
    }
    Ok(())
}
