//! Builds a command line from start options. The command can run this executable, another
//! executable, an executable behind a wrapper command, or a program that is not a node.
//!
//! The option `exec` names another executable that becomes a node, and the option `program` one
//! that does not. With neither, the node runs this executable.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use peer_base::os::file::own_executable_path;
use peer_node::diag::error::Error;
use peer_node::protocol::wire::{NODE_ONLY_ARG, NODE_WITH_MAIN_ARG};

use crate::options::peer_kind::PeerKind;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Connection, Exec, Input};
use crate::os::process_tree::{OutputPipes, StdinMode};
use crate::os::processes;
use crate::process::client::SpawnRequest;
use crate::util::cargo;

/// The name of the command-line flag that makes a process a node. An executable that does not know
/// the flag prints this name in its error message.
pub(crate) const NODE_FLAG_NAME: &str = "peer-node";

/// The name of the folder with the programs that were built from other releases.
pub(crate) const RELEASES_FOLDER: &str = "peer-releases";

/// Builds the spawn request for this executable, with the default options of a peer.
pub fn own_executable_request() -> Result<SpawnRequest, Error> {
    peer_request(&ResolvedOptions::default())
}

/// Builds the spawn request for `options`. Fails if `post_process_args` returned invalid arguments.
pub(crate) fn peer_request(options: &ResolvedOptions) -> Result<SpawnRequest, Error> {
    let mut request = base_request(options);
    request.args.extend(options.given.args.iter().cloned());
    if let Some(post_process) = &options.given.post_process_args {
        request.args = post_process(request.args);
        check_processed_args(&request.args, options)?;
    }

    Ok(SpawnRequest {
        env: options.env_changes(),
        current_dir: options.current_dir.clone(),
        stdin: stdin_mode(options),
        output: output_pipes(options),
        user: options.credentials().cloned(),
        ..request
    })
}

/// Returns a request with the peer's program, and the arguments that precede the option `args`.
fn base_request(options: &ResolvedOptions) -> SpawnRequest {
    if let Some(exec) = &options.exec {
        let mut args = exec.args.clone();
        args.push(NODE_WITH_MAIN_ARG.into());
        SpawnRequest::new(program_path(exec, options), args)
    } else if let Some(program) = &options.given.program {
        SpawnRequest::new(program_path(program, options), program.args.clone())
    } else {
        SpawnRequest {
            arg0: Some(own_executable_path().into_os_string()),
            ..SpawnRequest::new(processes::own_executable(), vec![NODE_ONLY_ARG.into()])
        }
    }
}

/// Checks the arguments that `post_process_args` has returned.
pub(crate) fn check_processed_args(
    args: &[OsString],
    options: &ResolvedOptions,
) -> Result<(), Error> {
    // Without `NODE_ONLY_ARG`, this executable would run `main` instead of becoming a node.
    // `NODE_WITH_MAIN_ARG` is not checked, because a wrapper command may embed it in another
    // argument.
    let runs_own_executable = PeerKind::from_options(&options.given) == PeerKind::Node;
    if runs_own_executable && !args.iter().any(|arg| arg == NODE_ONLY_ARG) {
        return Err(Error::bad_option(format!(
            "`post_process_args` returned {args:?}: the argument `{NODE_ONLY_ARG}` is missing, \
             without which the process does not become a node"
        )));
    }

    if let Some(arg) = args.iter().find(|arg| arg.as_encoded_bytes().contains(&0)) {
        return Err(Error::bad_option(format!(
            "`post_process_args` returned {arg:?}: it contains a NUL byte"
        )));
    }
    Ok(())
}

fn stdin_mode(options: &ResolvedOptions) -> StdinMode {
    let is_node = options.given.program.is_none();
    if is_node {
        // A node reads its boot specification from this pipe, and then replaces its standard input
        // itself.
        return StdinMode::Pipe;
    }
    match options.given.input {
        Input::Fed => StdinMode::Pipe,
        Input::Empty => StdinMode::Null,
    }
}

fn output_pipes(options: &ResolvedOptions) -> OutputPipes {
    let is_node = options.given.program.is_none();
    let sends_frames_on_stdout = is_node && matches!(options.connection, Connection::StandardIo);

    if options.given.separate_stderr || sends_frames_on_stdout {
        OutputPipes::Separate
    } else if !is_node || options.given.relays_console() {
        OutputPipes::Console
    } else {
        OutputPipes::Inherited
    }
}

/// Builds the spawn request for a helper command that runs with the environment and directory of
/// the peer with these `options`.
pub(crate) fn helper_request(command: &Exec, options: &ResolvedOptions) -> SpawnRequest {
    SpawnRequest {
        env: options.env_changes(),
        current_dir: options.current_dir.clone(),
        output: OutputPipes::Console,
        user: options.credentials().cloned(),
        ..SpawnRequest::new(program_path(command, options), command.args.clone())
    }
}

/// The command line that `ps` shows for the peer.
pub(crate) fn command_line(request: &SpawnRequest) -> Vec<OsString> {
    let program = request
        .arg0
        .clone()
        .unwrap_or_else(|| request.program.clone().into_os_string());
    std::iter::once(program)
        .chain(request.args.iter().cloned())
        .collect()
}

/// The path of the program. A relative path is relative to the origin's directory, not to the
/// peer's.
pub(crate) fn program_path(exec: &Exec, options: &ResolvedOptions) -> PathBuf {
    // Nextest can run an archived build, in which the paths from build time are out of date.
    if let Some(moved) = cargo::relocated_path(&exec.program) {
        return moved;
    }

    // The keeper searches `PATH` for a name without a directory.
    let is_path = exec
        .program
        .parent()
        .is_some_and(|parent| parent != Path::new(""));
    if options.current_dir.is_some() && is_path {
        // `absolute` fails only if the origin's working directory no longer exists. In that case,
        // the spawn fails too.
        std::path::absolute(&exec.program).unwrap_or_else(|_| exec.program.clone())
    } else {
        exec.program.clone()
    }
}
