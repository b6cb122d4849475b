//! The stand-in for builds without simulated disks.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use peer_base::diag::node_id::NodeId;
use peer_node::diag::error::Error;

use super::sync_fault::SyncFault;
#[cfg(feature = "faults")]
use super::{crash::Recording, loss::PowerLoss};
use crate::api::options::StartOptions;
use crate::api::owner::Owner;
use crate::process::client::{SpawnRequest, Spawned};

#[derive(Clone)]
pub(crate) enum Device {}

impl Device {
    pub(crate) fn new(_: &NodeId, _: &StartOptions, _: Arc<dyn Owner>) -> Result<Self, Error> {
        Err(Error::option("disk", true, "it needs the feature `faults` of `peer`, and Linux with the GNU C library"))
    }

    pub(crate) async fn spawn<F: Future<Output = Result<Spawned, Error>>>(
        &self,
        _: SpawnRequest,
        _spawn: impl FnOnce(SpawnRequest) -> F,
    ) -> Result<Spawned, Error> {
        match *self {}
    }

    pub(crate) fn before_stop(&self, _is_final: bool) {}

    pub(crate) async fn after_end(&self) {}

    pub(crate) fn stall_flag(&self) -> Arc<AtomicBool> {
        match *self {}
    }
}

#[cfg(feature = "faults")]
impl Device {
    pub(crate) fn cut_power(&self) {}

    pub(crate) fn cancel_recording(&self) {}

    pub(crate) async fn record(&self, _log: std::fs::File) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn finish_recording(&self) -> io::Result<Recording> {
        match *self {}
    }

    pub(crate) async fn excuse_move(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn tear(&self, _seed: u64) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn step(&self) -> Option<PathBuf> {
        match *self {}
    }

    pub(crate) async fn lose_power(&self, _tear: Option<u64>) -> io::Result<PowerLoss> {
        match *self {}
    }

    pub(crate) async fn inject(&self, _: SyncFault) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn fill(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn heal(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn heal_io(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn sync(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn held(&self) -> Option<PathBuf> {
        match *self {}
    }
}
