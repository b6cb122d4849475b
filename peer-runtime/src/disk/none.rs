//! The stand-in for disks in builds without the feature `faults`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use peer_base::diag::node_id::NodeId;
use peer_keeper::os::Interception;
use peer_node::diag::error::Error;

use crate::api::options::StartOptions;
use crate::api::owner::Owner;
use crate::process::client::{SpawnRequest, Spawned};

#[derive(Clone)]
pub(crate) enum Device {}

impl Device {
    pub(crate) fn before_stop(&self, _is_final: bool) {}

    pub(crate) async fn after_end(&self) {}

    pub(crate) fn stall_flag(&self) -> Arc<AtomicBool> {
        match *self {}
    }
}

pub(crate) fn create(_: &NodeId, _: &StartOptions, _: Arc<dyn Owner>) -> Result<Device, Error> {
    Err(Error::option("disk", true, "it needs the feature `faults` of `peer`, and Linux with the GNU C library"))
}

pub(crate) async fn spawn<F>(
    device: &Device,
    _: SpawnRequest,
    _: impl FnOnce(SpawnRequest) -> F,
) -> Result<Spawned, Error> {
    match *device {}
}

pub(crate) fn prepare_interception(_: &[u8]) -> io::Result<Interception> {
    Err(io::ErrorKind::Unsupported.into())
}
