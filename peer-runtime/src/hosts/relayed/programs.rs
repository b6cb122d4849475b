//! Copies the programs that cargo built on this machine to a host, and remembers which were already
//! copied.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peer_node::protocol::wire::NODE_WITH_MAIN_ARG;

use super::file_transfer::FileTransfer;
use super::portable_copy;
use crate::hosts::wire::RelayHello;
use crate::os::loader::{self, LIBRARY_PATH, LOADER};
use crate::process::client::SpawnRequest;
use crate::process::launch::RELEASES_FOLDER;
use crate::util::cargo;

#[derive(Debug, Default)]
pub(super) struct CopiedPrograms(tokio::sync::Mutex<HashMap<(PathBuf, SystemTime), CopiedProgram>>);

#[derive(Clone, Debug)]
struct CopiedProgram {
    path: PathBuf,
    /// Whether the program uses the loader and the libraries of the relay's portable copy.
    has_own_loader: bool,
}

impl CopiedPrograms {
    /// Copies the executable of `request` into the relay's directory, unless it was copied before.
    /// Then changes `request` to run the copy. `number` is an unused id for the file transfer.
    pub(super) async fn copy_to_host(
        &self,
        request: &mut SpawnRequest,
        mut transfer: FileTransfer<'_>,
        number: u64,
        relay: &RelayHello,
    ) -> io::Result<()> {
        // Copy only programs that were built on this machine, since the host cannot have them. Any
        // other program must already be installed on the host.
        let is_release = request
            .program
            .iter()
            .any(|folder| folder == RELEASES_FOLDER);
        if !cargo::is_cargo_artifact(&request.program) && !is_release {
            return Ok(());
        }
        let version = (
            request.program.clone(),
            std::fs::metadata(&request.program)?.modified()?,
        );
        let mut all = self.0.lock().await;
        let copied = match all.get(&version) {
            Some(copied) => copied.clone(),
            None => {
                let (program, folder) = (request.program.clone(), relay.portable_folder.clone());
                // Read the program off the I/O thread, because it may be large.
                let read = tokio::task::spawn_blocking(move || {
                    let mut bytes = std::fs::read(program)?;
                    // A program that is linked statically has no loader.
                    let has_own_loader = folder
                        .and_then(|folder| portable_copy::set_loader(&mut bytes, &folder))
                        .is_some();
                    io::Result::Ok((bytes, has_own_loader))
                });
                let (bytes, has_own_loader) = read.await.map_err(io::Error::other)??;
                let name = request.program.file_name().unwrap_or_default();
                let path = Path::new(&relay.programs_directory)
                    .join(number.to_string())
                    .join(name);
                transfer
                    .send_file(number, path.clone(), Some(0o700), false, &bytes)
                    .await?;
                transfer.finish().await?;
                let copied = CopiedProgram {
                    path,
                    has_own_loader,
                };
                all.insert(version, copied.clone());
                copied
            }
        };
        request.program = copied.path;
        if copied.has_own_loader
            && let Some(folder) = &relay.portable_folder
        {
            use_own_loader(request, folder, relay.library_path.clone());
        }
        Ok(())
    }
}

/// Makes the new process load its shared libraries from `folder`. For a node, this sets
/// `LD_LIBRARY_PATH`, and the node itself hides that setting from its children. Any other
/// executable would pass the variable on to its children, so it is started through the dynamic
/// loader with `--library-path` instead.
fn use_own_loader(request: &mut SpawnRequest, folder: &str, of_host: Option<OsString>) {
    let path = loader::library_path(folder, request.effective_variable(LIBRARY_PATH, of_host));
    if request.args.iter().any(|arg| arg == NODE_WITH_MAIN_ARG) {
        request.env.push((LIBRARY_PATH.into(), path.into()));
        return;
    }
    let loader = Path::new(folder).join(LOADER);
    let program = std::mem::replace(&mut request.program, loader);
    request
        .args
        .splice(0..0, ["--library-path".into(), path, program.into()]);
}
