//! The stand-in for builds without simulated disks.

use std::sync::Arc;

use crate::api::options::StartOptions;
use crate::api::owner::Owner;
use crate::diag::error::Error;
use crate::process::client::{SpawnRequest, Spawned};

#[derive(Clone)]
pub(crate) enum Device {}

impl Device {
    pub(crate) fn new(_name: &str, _: &StartOptions, _: Arc<dyn Owner>) -> Result<Self, Error> {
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
}
