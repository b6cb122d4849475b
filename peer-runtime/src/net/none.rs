//! The stand-in for networks in builds without the feature `faults`.

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;

use peer_node::diag::error::{Error, ErrorKind};
use tokio::net::TcpStream;

#[cfg(feature = "test")]
use super::report::NetworkReport;
use crate::api::options::{Endpoint, StartOptions};
use crate::process::client::SpawnRequest;

#[derive(Default)]
pub(crate) struct ScopeNetwork {
    is_required: std::sync::OnceLock<()>,
}

impl ScopeNetwork {
    pub(crate) fn inside(_outer: Option<&Self>) -> Self {
        Self::default()
    }

    pub(crate) fn reserve(&self) -> Result<Option<Endpoint>, Error> {
        match self.is_required.get() {
            None => Ok(None),
            Some(()) => Err(Error::new(ErrorKind::NotAvailable, "creating a network", "`network` needs a feature")
                .hint("add `features = [\"faults\"]` to the dependency `peer`")),
        }
    }

    pub(crate) fn place(&self, _options: &mut StartOptions) -> Result<(), Error> {
        self.reserve().map(drop)
    }
}

// These methods are used by the harness, and when a test's scope ends.
#[cfg(feature = "test")]
impl ScopeNetwork {
    pub(crate) async fn require(&self, _on_lost: impl FnOnce(String)) {
        self.is_required.get_or_init(|| ());
    }

    pub(crate) fn redirect_thread(&self) -> Result<(), Error> {
        self.reserve().map(drop)
    }

    pub(crate) fn report(&self, _has_failed: bool) -> Result<NetworkReport, Error> {
        Ok(NetworkReport::default())
    }

    pub(crate) fn seed(&self) -> Option<u64> {
        None
    }

    pub(crate) async fn heal_at_end(&self) {}

    pub(crate) fn end(&self) {}
}

pub(crate) async fn enter(_options: &StartOptions, _request: &mut SpawnRequest) -> Result<(), Error> {
    Ok(())
}

pub(crate) async fn connect_from(_endpoint: Option<Endpoint>, to: SocketAddr) -> io::Result<TcpStream> {
    TcpStream::connect(to).await
}

pub(crate) fn serve_if_asked(_args: &[OsString]) {}
