//! Test networks. Each peer has its own namespaces, and a *switch* process forwards, drops and delays the frames
//! between them. Networks require the feature `faults`.

#[cfg(not(feature = "faults"))]
mod none;
#[cfg(feature = "test")]
mod report;
#[cfg(feature = "faults")]
pub(crate) mod switched;

#[cfg(not(feature = "faults"))]
pub(crate) use none::{ScopeNetwork, connect_from, enter, serve_if_asked};
#[cfg(feature = "test")]
pub(crate) use report::NetworkReport;
#[cfg(feature = "faults")]
pub(crate) use switched::{ScopeNetwork, connect_from, enter, serve_if_asked};
