//! Creates the disk that a peer's options ask for, and starts processes on it.

mod reporter;

use std::io;
use std::sync::Arc;

use peer_base::diag::node_id::NodeId;
use peer_disk::Device;
use peer_node::diag::error::{Error, ErrorKind, Operation};

use self::reporter::Reporter;
use crate::api::options::StartOptions;
use crate::api::owner::Owner;
use crate::process::client::{SpawnRequest, Spawned};

pub(crate) fn create(peer: &NodeId, options: &StartOptions, owner: Arc<dyn Owner>) -> Result<Device, Error> {
    if !cfg!(linux_backend) {
        return Err(Error::option("disk", true, "it needs Linux with the GNU C library"));
    }
    let (directory, mut reporter) = (options.current_dir.clone().unwrap_or_default(), Reporter::new(peer, owner));
    let observer = Box::new(move |event| reporter.report(event));
    Device::new(&directory, options.fillable, options.incremental_syncs, observer).map_err(not_started)
}

/// Starts a process through the `spawn` callback, with its system calls intercepted by `device`.
pub(crate) async fn spawn<F: Future<Output = Result<Spawned, Error>>>(
    device: &Device,
    mut request: SpawnRequest,
    spawn: impl FnOnce(SpawnRequest) -> F,
) -> Result<Spawned, Error> {
    let inbox = device.before_spawn().await.map_err(not_started)?;
    request.intercept = Some(inbox.request.clone());
    let spawned = spawn(request).await?;
    device.after_spawn(inbox).inspect_err(|_| spawned.process.kill()).map_err(not_started)?;
    Ok(spawned)
}

fn not_started(error: io::Error) -> Error {
    Error::new(ErrorKind::Io, Operation::Start, format!("cannot set up its `disk`: {error}"))
}
