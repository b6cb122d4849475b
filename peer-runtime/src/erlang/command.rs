//! Builds the command line of an Erlang node. [`base_spawn_request`] runs once and builds the part
//! that depends only on the options. [`StartFlags`] adds the values that differ for each start.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use peer_node::diag::error::Error;
use peer_node::distribution::flags::{self, ErlFlag};

use super::error::ErlangSetupError;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Connection, EnvValue, Erlang, Exec};
use crate::os::process_tree::{OutputPipes, StdinMode};
use crate::process::client::SpawnRequest;
use crate::process::launch::program_path;
use crate::process::proxy_shell;

pub(crate) mod release;
mod start_flags;
mod variables;

pub(crate) use release::{OtpRelease, REPLACED_KEYS};
pub(crate) use start_flags::{
    ANCHOR_ARGS, ClusterSettings, ErlangNodeName, OriginFlag, StartFlags, interface_config,
};
pub(crate) use variables::node_env_var;

/// The default flags of `erl`. They start few schedulers, because many nodes share the test
/// machine. They turn off busy waiting in dirty schedulers, because busy waiting doubles the boot
/// time on a loaded machine. The last flag stops the node from loading `~/.erlang`.
const DEFAULT_FLAGS: [[&str; 2]; 7] = [
    ["+S", "1:1"],
    ["+SDcpu", "1:1"],
    ["+SDio", "1"],
    ["+A", "1"],
    ["+sbwtdcpu", "none"],
    ["+sbwtdio", "none"],
    ["-boot", "no_dot_erlang"],
];

/// Builds the base spawn request. It lacks the per-start values that a [`StartFlags`] adds, and
/// `post_process_args` has not seen it yet.
pub(crate) fn base_spawn_request(
    erlang: &Erlang,
    options: &ResolvedOptions,
) -> Result<SpawnRequest, Error> {
    let invalid_option = |problem| Error::option("erlang", erlang, problem);
    check_conflicts(erlang, options).map_err(invalid_option)?;
    let command = erl_command(erlang, options).map_err(invalid_option)?;
    let program = program_path(&command, options);

    let mut args = command.args;
    if !options.given.args.is_empty() {
        // The node can read the arguments after `-extra` with `init:get_plain_arguments()`.
        args.push("-extra".into());
        args.extend(options.given.args.iter().cloned());
    }

    let mut env = options.env_changes();
    if launcher(options) == Some("ssh") {
        env.extend(proxy_shell::ssh_environment());
    }

    // If standard output carries the control connection, standard error needs a pipe of its own.
    let output = if options.connection == Connection::StandardIo {
        OutputPipes::Separate
    } else {
        OutputPipes::Console
    };
    Ok(SpawnRequest {
        env,
        current_dir: options.current_dir.clone(),
        stdin: StdinMode::Pipe,
        output,
        ..SpawnRequest::new(program, args)
    })
}

/// Returns the program, such as `ssh`, that starts the node on another machine, or `None` for a
/// local node.
pub(crate) fn launcher(options: &ResolvedOptions) -> Option<&'static str> {
    options.exec.as_ref()?.launcher()
}

/// Rejects options that exclude each other.
fn check_conflicts(erlang: &Erlang, options: &ResolvedOptions) -> Result<(), ErlangSetupError> {
    let has_flag = |name: &str| erlang.flags.iter().any(|flag| flag == name);
    let is_remote = launcher(options).is_some();

    let problem = if has_flag("-name") || has_flag("-sname") {
        "the flags `-name` and `-sname` cannot set the node's name: use the option `name` with \
         `.distributed()` or `.cluster(&node)`"
    } else if !is_remote && has_flag("-setcookie") {
        "other users could read `-setcookie` and its value in the process list: use \
         `.distributed()` or `.cookie(..)`"
    } else if erlang.cookie.is_some() && erlang.cluster.is_some() {
        "the cluster has its own cookie: set the cluster's cookie with \
         `erlang::node().cookie(..)`"
    } else if options.exec.is_some() && erlang.install.is_some() {
        "`exec` and `.install(..)` both select the Erlang installation: remove one of them"
    } else if is_remote && options.connection != Connection::StandardIo {
        "an Erlang node on another machine can be controlled only over standard I/O: remove \
         `connection`"
    } else if is_remote && (erlang.cookie.is_some() || erlang.cluster.is_some()) {
        "`.cookie(..)` and `.cluster(..)` work only on this machine: for a node on another \
         machine, use `.distributed()`"
    } else if is_remote && erlang.release.is_some() {
        "`.release(..)` works only on this machine: for another machine, add the flag `-boot` \
         to the arguments of `exec`"
    } else {
        return Ok(());
    };
    Err(ErlangSetupError::Conflict(problem))
}

/// Builds the `erl` command with all its flags, but without the arguments from the option `args`.
/// The program is the first of: `exec`, the `erl` of `.install(..)`, the release's own `erl`, and
/// the `erl` in `PATH`.
///
/// If an emulator flag appears twice, the later value wins, so the user's `.flags(..)` come last.
/// The order alone would not let the user replace the [`DEFAULT_FLAGS`], because `erl` puts
/// `ERL_AFLAGS` before its command line. So a default is added only if nothing else sets that flag.
fn erl_command(erlang: &Erlang, options: &ResolvedOptions) -> Result<Exec, ErlangSetupError> {
    let release = read_release(erlang, options)?;

    let mut args = vec![OsString::from("-noshell")];
    // These arguments hand the node to OTP's `peer` module. They also mark the place at which the
    // flags of each start are inserted.
    args.extend(ANCHOR_ARGS.map(OsString::from));
    if options.connection != Connection::StandardIo {
        // Without this flag, newer OTP releases use the node's own standard I/O instead of sending
        // I/O through the control connection.
        args.push("-peer_detached".into());
    }
    if let Some(release) = &release {
        args.extend(release.boot_flags());
    }
    for directory in &erlang.code_paths {
        let code_path = resolve_code_path(directory, options)?;
        args.extend(["-pa".into(), code_path.into()]);
    }
    args.extend(erlang.flags.iter().cloned());

    if let Some(exec) = &options.exec {
        // Add no default flags with `exec`, because a script or a container image may set its own
        // flags.
        return Ok(Exec {
            program: exec.program.clone(),
            args: [exec.args.clone(), args].concat(),
        });
    }

    let defaults = missing_default_flags(&given_flags(&args, &options.given.env));
    let program = if let Some(root) = &erlang.install {
        root.join("bin/erl")
    } else if let Some(release) = release
        && let Some(bundled_erl) = release.erl
    {
        bundled_erl
    } else {
        "erl".into()
    };
    Ok(Exec {
        program,
        args: [defaults, args].concat(),
    })
}

/// Returns the path under which the node finds a directory of code. A relative path is resolved
/// against the origin's working directory, unless the node is on another machine or has the path in
/// its own working directory.
fn resolve_code_path(
    directory: &Path,
    options: &ResolvedOptions,
) -> Result<PathBuf, ErlangSetupError> {
    let is_remote = launcher(options).is_some();
    let has_directory = |working_dir: &Path| working_dir.join(directory).exists();

    if is_remote || options.current_dir.as_deref().is_some_and(has_directory) {
        Ok(directory.to_owned())
    } else {
        absolute(directory)
    }
}

/// Returns the arguments for those [`DEFAULT_FLAGS`] that none of the `given` flags replaces.
fn missing_default_flags(given: &[ErlFlag]) -> Vec<OsString> {
    let mut args = Vec::new();
    for [name, value] in DEFAULT_FLAGS {
        if !given.iter().any(|flag| normalized_name(flag) == name) {
            args.extend([name.into(), value.into()]);
        }
    }
    args
}

/// Returns the name that is common to all spellings of a flag.
fn normalized_name(flag: &ErlFlag) -> String {
    flag.name
        .chars()
        // `+S4` means `+S 4`.
        .take_while(|character| !character.is_numeric())
        // `+SP` sets the same value as `+S`, but as a percentage.
        .filter(|character| *character != 'P')
        .collect()
}

fn absolute(path: &Path) -> Result<PathBuf, ErlangSetupError> {
    std::path::absolute(path).map_err(|error| ErlangSetupError::Path(path.to_owned(), error))
}

/// Reads the release of the node, if it has one. Refuses a release that reboots after its
/// configuration, unless the control connection is standard I/O.
pub(crate) fn read_release(
    erlang: &Erlang,
    options: &ResolvedOptions,
) -> Result<Option<OtpRelease>, ErlangSetupError> {
    let Some(directory) = &erlang.release else {
        return Ok(None);
    };

    let release = OtpRelease::read(absolute(directory)?)?;
    if options.connection != Connection::StandardIo && release.reboots_after_config() {
        let problem = "the release has `reboot_system_after_config` set, and `peer` can control \
                       the node across that reboot only over standard I/O: remove `connection`";
        return Err(ErlangSetupError::Conflict(problem));
    }
    Ok(Some(release))
}

/// Returns the flags that `erl` will read from its arguments and environment variables. Invalid
/// flags are left for `erl` to report.
pub(crate) fn given_flags(args: &[OsString], env: &[(OsString, EnvValue)]) -> Vec<ErlFlag> {
    let mut given = flags::from_words(args.iter().map(|arg| arg.to_string_lossy().into_owned()));
    for name in flags::FLAG_VARIABLES {
        if let Some(value) = node_env_var(env, name)
            && let Ok(variable_flags) = flags::parse(&value.to_string_lossy(), name)
        {
            given.extend(variable_flags);
        }
    }

    flags::expand_args_files(given.clone()).unwrap_or(given)
}
