//! Copies the programs that cargo built on this machine to a host, and remembers which were already
//! copied.
//!
//! A relay may run from a *portable copy*: a folder with the dynamic loader and the libraries of
//! this machine. The copied programs then use those too, instead of the host's.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peer_node::protocol::wire::NODE_WITH_MAIN_ARG;

use super::file_transfer::{FileTransfer, OutgoingFile};
use super::portable_copy;
use crate::hosts::wire::RelayHello;
use crate::os::loader::{self, LIBRARY_PATH, LOADER};
use crate::process::client::SpawnRequest;
use crate::process::launch::RELEASES_FOLDER;
use crate::util::cargo;

const PROGRAM_MODE: u32 = 0o700;

#[derive(Debug, Default)]
pub(super) struct CopiedPrograms(tokio::sync::Mutex<HashMap<ProgramVersion, CopiedProgram>>);

/// Identifies one build of a program on this machine.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ProgramVersion {
    path: PathBuf,
    modified: SystemTime,
}

#[derive(Clone, Debug)]
struct CopiedProgram {
    path: PathBuf,
    /// Whether the program uses the loader and the libraries of the relay's portable copy.
    has_own_loader: bool,
}

impl CopiedPrograms {
    /// Copies the executable of `request` into the relay's directory, unless it was copied before.
    /// Then changes `request` to run the copy. `number` must be unused on this connection.
    pub(super) async fn copy_to_host(
        &self,
        request: &mut SpawnRequest,
        transfer: FileTransfer<'_>,
        number: u64,
        relay: &RelayHello,
    ) -> io::Result<()> {
        // Copy only programs that were built on this machine, since the host cannot have them. Any
        // other program must already be installed on the host.
        let is_built_from_other_release = request
            .program
            .iter()
            .any(|folder| folder == RELEASES_FOLDER);
        if !cargo::is_cargo_artifact(&request.program) && !is_built_from_other_release {
            return Ok(());
        }

        let version = ProgramVersion {
            path: request.program.clone(),
            modified: std::fs::metadata(&request.program)?.modified()?,
        };
        let mut copies = self.0.lock().await;
        let copied = match copies.get(&version) {
            Some(copied) => copied.clone(),
            None => {
                let copied = send_program(&request.program, transfer, number, relay).await?;
                copies.insert(version, copied.clone());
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

/// Sends `program` to the host, and waits until the relay has written it. If the relay runs from a
/// portable copy, the program is patched to use the loader of that copy.
async fn send_program(
    program: &Path,
    mut transfer: FileTransfer<'_>,
    number: u64,
    relay: &RelayHello,
) -> io::Result<CopiedProgram> {
    // Read the program off the I/O thread, because it may be large.
    let source = program.to_owned();
    let portable_folder = relay.portable_folder.clone();
    let reading = tokio::task::spawn_blocking(move || {
        let mut content = std::fs::read(source)?;
        let has_own_loader = match portable_folder {
            // A program that is linked statically has no loader.
            Some(folder) => portable_copy::set_loader(&mut content, &folder).is_some(),
            None => false,
        };
        io::Result::Ok((content, has_own_loader))
    });
    let (content, has_own_loader) = reading.await.map_err(io::Error::other)??;

    let path = Path::new(&relay.programs_directory)
        .join(number.to_string())
        .join(program.file_name().unwrap_or_default());
    let file = OutgoingFile {
        path: path.clone(),
        mode: Some(PROGRAM_MODE),
        is_link: false,
        content,
    };
    transfer.send_file(number, file).await?;
    transfer.finish().await?;

    Ok(CopiedProgram {
        path,
        has_own_loader,
    })
}

/// Makes the new process load its shared libraries from `folder`. For a node, this sets
/// `LD_LIBRARY_PATH`, and the node itself hides that setting from its children. Any other
/// executable would pass the variable on to its children, so it is started through the dynamic
/// loader with `--library-path` instead.
fn use_own_loader(request: &mut SpawnRequest, folder: &str, host_library_path: Option<OsString>) {
    let previous_path = request.effective_variable(LIBRARY_PATH, host_library_path);
    let path = loader::library_path(folder, previous_path);
    let is_node = request.args.iter().any(|arg| arg == NODE_WITH_MAIN_ARG);
    if is_node {
        request.env.push((LIBRARY_PATH.into(), path.into()));
        return;
    }

    let loader = Path::new(folder).join(LOADER);
    let program = std::mem::replace(&mut request.program, loader);
    request
        .args
        .splice(0..0, ["--library-path".into(), path, program.into()]);
}
