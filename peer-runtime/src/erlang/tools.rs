//! Finds the installations of Erlang and Elixir, also behind the shims of a version manager, and
//! runs `env.sh`.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::protocol::link::reader::AsyncFdReader;

use super::command::node_env_var;
use super::error::ErlangSetupError;
use crate::options::Exec;
use crate::options::resolved::ResolvedOptions;
use crate::process::client::{self, OutputPipes, SpawnRequest, SpawnedProcess};
use crate::process::launch;

/// Time limit for a helper command that runs before an Erlang node starts: a shim that is asked for
/// its installation, or the `env.sh` of a release.
const TOOL_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of bytes to keep from each output stream of a helper command.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

/// Searches for a program in the node's `PATH`, and then in the origin's `PATH`.
fn find_in_path(program: &Path, options: &ResolvedOptions) -> Option<PathBuf> {
    let paths = [
        node_env_var(&options.given.env, "PATH"),
        std::env::var_os("PATH"),
    ];
    paths
        .iter()
        .flatten()
        .flat_map(std::env::split_paths)
        .map(|directory| directory.join(program))
        .find(|file| file.is_file())
}

/// Returns the root directory of the installation that contains `program`.
pub(super) fn installation_root(program: &Path, options: &ResolvedOptions) -> Option<PathBuf> {
    Some(
        find_in_path(program, options)?
            .canonicalize()
            .ok()?
            .ancestors()
            .nth(2)?
            .to_owned(),
    )
}

/// If the `erl` in `PATH` is a version manager's shim, returns the real `erl` behind it. The node
/// cannot run the shim itself, because a shim needs the user's home directory and working
/// directory.
pub(super) async fn erl_behind_shim(
    options: &ResolvedOptions,
) -> Result<Option<PathBuf>, ErlangSetupError> {
    let Some(shim) = find_in_path("erl".as_ref(), options).filter(|erl| erl.ends_with("shims/erl"))
    else {
        return Ok(None);
    };
    let print = "io:format(\"~n~ts\", [code:root_dir()]), halt().";
    let root = run_for_path(
        (shim, ["-noshell", "-boot", "no_dot_erlang", "-eval", print]).into(),
        options,
    )
    .await?;
    Ok(Some(root.join("bin/erl")))
}

/// Returns the module directories of the `elixir` in `PATH`. The list is empty if `PATH` has no
/// `elixir`.
pub(super) async fn elixir_libraries(
    options: &ResolvedOptions,
) -> Result<Vec<PathBuf>, ErlangSetupError> {
    let Some(elixir) = find_in_path("elixir".as_ref(), options) else {
        return Ok(Vec::new());
    };
    let home = match installation_root(&elixir, options).map(|root| root.join("lib")) {
        Some(home) if home.join("elixir/ebin").is_dir() => home,
        _ => {
            run_for_path(
                (
                    elixir,
                    ["-e", "IO.write([10, Path.dirname(:code.lib_dir(:elixir))])"],
                )
                    .into(),
                options,
            )
            .await?
        }
    };
    let libraries =
        std::fs::read_dir(&home).map_err(|error| ErlangSetupError::Read(home, error))?;
    Ok(libraries
        .flatten()
        .map(|entry| entry.path().join("ebin"))
        .filter(|library| library.is_dir())
        .collect())
}

/// Runs a command, and returns the last line of its output as a path.
async fn run_for_path(
    command: Exec,
    options: &ResolvedOptions,
) -> Result<PathBuf, ErlangSetupError> {
    let mut request = launch::helper_request(&command, options);
    // Do not run in the peer's own directory, because a version manager finds the user's project
    // from the working directory.
    request.current_dir.take_if(|_| options.own_dir);
    let printed = run_tool(request, &command.program).await?;
    Ok(OsStr::from_bytes(
        printed
            .rsplit(|byte| *byte == b'\n')
            .next()
            .unwrap_or_default(),
    )
    .into())
}

/// Runs a shell script in the environment of `node`, and returns the variables that the script
/// changes.
pub(super) async fn exported_variables(
    script: &Path,
    node: &SpawnRequest,
) -> Result<Vec<(String, OsString)>, ErlangSetupError> {
    const SOURCE: &str = r#"REL_VSN_DIR=${0%/*}; . "$0" >&2; exec /usr/bin/env -0"#;
    let args = vec!["-ec".into(), SOURCE.into(), script.into(), "start".into()];
    let printed = run_tool(
        SpawnRequest {
            program: "/bin/sh".into(),
            args,
            ..node.clone()
        },
        script,
    )
    .await?;
    let changed = |line: &[u8]| {
        let mut parts = line.splitn(2, |byte| *byte == b'=');
        let (name, value) = (
            str::from_utf8(parts.next()?).ok()?,
            OsStr::from_bytes(parts.next()?),
        );
        (node_env_var(&node.env, name).as_deref() != Some(value))
            .then(|| (name.to_owned(), value.to_owned()))
    };
    Ok(printed
        .split(|byte| *byte == 0)
        .filter_map(changed)
        .collect())
}

/// Runs a command and returns its standard output. Error messages refer to the command as `name`.
async fn run_tool(request: SpawnRequest, name: &Path) -> Result<Vec<u8>, ErlangSetupError> {
    let failed = |why| ErlangSetupError::Tool {
        program: name.to_owned(),
        why,
    };
    let spawned = client::spawn(
        SpawnRequest {
            output: OutputPipes::Separate,
            ..request
        },
        None,
    )
    .await;
    let SpawnedProcess {
        process,
        stdin,
        frames,
        console,
    } = spawned.map_err(|error| failed(error.to_string()))?;
    drop(stdin);
    let ended = async {
        let reason = process.ended().await;
        // Kill any remaining child processes, which would keep the pipes open.
        process.kill();
        reason
    };
    let ran = async { tokio::join!(ended, read_output(frames), read_output(console)) };
    match io_thread::within(Deadline::after(TOOL_TIMEOUT), ran).await {
        Some((Reason::Exited(0), printed, _)) => Ok(printed),
        Some((reason, _, errors)) => Err(failed(format!(
            "{reason}\n{}",
            String::from_utf8_lossy(&errors).trim()
        ))),
        None => {
            process.kill();
            Err(failed(format!(
                "it did not end within {}",
                timeouts::format_duration(TOOL_TIMEOUT)
            )))
        }
    }
}

async fn read_output(pipe: Option<OwnedFd>) -> Vec<u8> {
    let (mut all, mut buffer) = (Vec::new(), vec![0; 4 << 10]);
    if let Some(Ok(reader)) = pipe.map(AsyncFdReader::new) {
        while all.len() < MAX_OUTPUT_BYTES
            && let Ok(bytes @ 1..) = reader.read(&mut buffer).await
        {
            all.extend_from_slice(&buffer[..bytes]);
        }
    }
    all
}
