//! Builds a command line from start options. The command can run this executable, another
//! executable, an executable behind a wrapper command, or a program that is not a node.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use peer_base::util::name;
use peer_node::diag::error::Error;
use peer_node::protocol::wire::{MAIN, SELF};

use crate::options::resolved::Resolved;
use crate::options::{Connection, Exec, Input};
use crate::os::processes;
use crate::process::client::{Output, SpawnRequest, Stdin};
use crate::util::cargo;

/// The name of the command-line flag that makes a process a node. An executable that does not know
/// the flag prints this name in its error message.
pub(crate) const FLAG: &str = "peer-node";

/// The name of the folder with the programs that were built from other releases.
pub(crate) const RELEASES: &str = "peer-releases";

/// Builds the spawn request for `options`. Fails if `post_process_args` returned invalid arguments.
pub fn request(options: &Resolved) -> Result<SpawnRequest, Error> {
    let (program, arg0, leading, marker) = match (&options.exec, &options.given.program) {
        (None, None) => (
            processes::own_executable().to_owned(),
            Some(name::own_path().into_os_string()),
            &[] as &[_],
            Some(SELF),
        ),
        (Some(exec), _) => (program_of(exec, options), None, &exec.args[..], Some(MAIN)),
        (None, Some(program)) => (program_of(program, options), None, &program.args[..], None),
    };
    let mut args: Vec<OsString> = leading.to_vec();
    args.extend(marker.map(OsString::from));
    args.extend(options.given.args.iter().cloned());
    if let Some(post_process) = &options.given.post_process_args {
        args = post_process(args);
        // Check that `post_process_args` has kept the `SELF` argument. Without it, the process
        // would run `main` instead of becoming a node. The `MAIN` argument is not checked, because
        // a wrapper command may embed it in another argument.
        if marker == Some(SELF) && !args.iter().any(|arg| arg == SELF) {
            let problem = format!(
                "the argument `{SELF}` is missing, without which the process does not become a node"
            );
            return Err(Error::bad_option(format!(
                "`post_process_args` returned {args:?}: {problem}"
            )));
        }
        if let Some(arg) = args.iter().find(|arg| arg.as_bytes().contains(&0)) {
            return Err(Error::bad_option(format!(
                "`post_process_args` returned {arg:?}: it contains a NUL byte"
            )));
        }
    }
    let output = match options.connection {
        _ if options.given.separate_stderr => Output::Separate,
        _ if options.given.program.is_some() => Output::Console,
        Connection::StandardIo => Output::Separate,
        _ if options.given.relays_console() => Output::Console,
        _ => Output::Inherited,
    };
    let stdin = match options.given.input {
        // A node reads its boot specification from this pipe, and then replaces its standard input
        // itself.
        _ if options.given.program.is_none() => Stdin::Pipe,
        Input::Fed => Stdin::Pipe,
        Input::Empty => Stdin::Null,
    };
    let (env, current_dir) = (options.env_changes(), options.current_dir.clone());
    Ok(SpawnRequest {
        arg0,
        env,
        current_dir,
        stdin,
        output,
        user: options.credentials().cloned(),
        ..SpawnRequest::new(program, args)
    })
}

/// Builds the spawn request for a helper command that runs with the environment and directory of
/// the peer with these `options`.
pub(crate) fn beside(command: &Exec, options: &Resolved) -> SpawnRequest {
    SpawnRequest {
        env: options.env_changes(),
        current_dir: options.current_dir.clone(),
        output: Output::Console,
        user: options.credentials().cloned(),
        ..SpawnRequest::new(program_of(command, options), command.args.clone())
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
pub(crate) fn program_of(exec: &Exec, options: &Resolved) -> PathBuf {
    if let Some(moved) = cargo::relocated(&exec.program) {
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
