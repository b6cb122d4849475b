//! Ties the test networks of `peer-switch` to scopes and to the options of peers. Networks require the feature `faults`.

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
pub(crate) use {
    peer_switch::serve_if_asked,
    switched::{ScopeNetwork, connect_from, enter},
};
