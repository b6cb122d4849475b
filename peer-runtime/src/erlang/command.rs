//! Builds the command line of an Erlang node. [`base_spawn_request`] runs once and builds the part that
//! depends only on the options. [`StartFlags`] adds the values that differ for each start.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use peer_node::diag::error::Error;
use peer_node::distribution::flags::{self, ErlFlag};

use super::error::ErlangSetupError;
use crate::options::resolved::ResolvedOptions;
use crate::options::{Connection, EnvValue, Erlang, Exec};
use crate::process::client::{OutputPipes, SpawnRequest, StdinMode};
use crate::process::launch::program_path;
use crate::process::proxy_shell;

pub(crate) mod release;
mod start_flags;
mod variables;

pub(crate) use release::{OtpRelease, REPLACED_KEYS};
use start_flags::shell_quote;
pub(crate) use start_flags::{
    ClusterSettings, ErlangNodeName, OriginFlag, StartFlags, interface_config,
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

/// Builds the base spawn request, without the per-start values that a [`StartFlags`] adds.
pub(crate) fn base_spawn_request(
    erlang: &Erlang,
    options: &ResolvedOptions,
) -> Result<SpawnRequest, Error> {
    let command = check_conflicts(erlang, options).and_then(|()| erl_command(erlang, options));
    let command = command.map_err(|problem| Error::option("erlang", erlang, problem))?;
    let program = program_path(&command, options);
    let mut args = command.args;
    if !options.given.args.is_empty() {
        // The node can read the arguments after `-extra` with `init:get_plain_arguments()`.
        args.push("-extra".into());
        args.extend(options.given.args.iter().cloned());
    }
    if let Some(post_process) = &options.given.post_process_args {
        args = post_process(args);
    }
    let (mut env, current_dir) = (options.env_changes(), options.current_dir.clone());
    if let Some(ssh) = options
        .exec
        .as_ref()
        .filter(|exec| exec.launcher() == Some("ssh"))
    {
        if options.given.post_process_args.is_none() {
            // Quote the arguments, because `ssh` joins them into one command for the remote shell.
            args[ssh.args.len()..]
                .iter_mut()
                .for_each(|arg| *arg = shell_quote(arg));
        }
        // Do not let other `ssh` sessions share this connection, because it closes when this peer
        // exits.
        args.insert(0, "-oControlMaster=no".into());
        env.extend(proxy_shell::ssh_environment());
    }
    let output = if options.connection == Connection::StandardIo {
        OutputPipes::Separate
    } else {
        OutputPipes::Console
    };
    Ok(SpawnRequest {
        env,
        current_dir,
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

fn check_conflicts(erlang: &Erlang, options: &ResolvedOptions) -> Result<(), ErlangSetupError> {
    let has = |name: &str| erlang.flags.iter().any(|flag| flag == name);
    let is_here = launcher(options).is_none();
    let faults = [
        (
            has("-name") || has("-sname"),
            "the flags `-name` and `-sname` cannot set the node's name: use the option `name` with \
             `.distributed()` or `.cluster(&node)`",
        ),
        (
            is_here && has("-setcookie"),
            "other users could read `-setcookie` and its value in the process list: use \
             `.distributed()` or `.cookie(..)`",
        ),
        (
            erlang.cookie.is_some() && erlang.cluster.is_some(),
            "the cluster has its own cookie: set the cluster's cookie with \
             `erlang::node().cookie(..)`",
        ),
        (
            options.exec.is_some() && erlang.install.is_some(),
            "`exec` and `.install(..)` both select the Erlang installation: remove one of them",
        ),
        (
            !is_here && options.connection != Connection::StandardIo,
            "an Erlang node on another machine can be controlled only over standard I/O: remove \
             `connection`",
        ),
        (
            !is_here && (erlang.cookie.is_some() || erlang.cluster.is_some()),
            "`.cookie(..)` and `.cluster(..)` work only on this machine: for a node on another \
             machine, use `.distributed()`",
        ),
        (
            !is_here && erlang.release.is_some(),
            "`.release(..)` works only on this machine: for another machine, add the flag `-boot` \
             to the arguments of `exec`",
        ),
    ];
    faults
        .into_iter()
        .find(|(is_so, _)| *is_so)
        .map_or(Ok(()), |(_, problem)| {
            Err(ErlangSetupError::Conflict(problem))
        })
}

/// Builds the `erl` command with all its flags, but without the arguments from the option `args`.
/// If an emulator flag appears twice, the later value wins.
fn erl_command(erlang: &Erlang, options: &ResolvedOptions) -> Result<Exec, ErlangSetupError> {
    let release = read_release(erlang, options)?;
    let mut args: Vec<OsString> = ["-noshell"]
        .into_iter()
        .chain(start_flags::ANCHOR_ARGS)
        .map(Into::into)
        .collect();
    if options.connection != Connection::StandardIo {
        // Without this flag, newer OTP releases use the node's own standard I/O instead of sending
        // I/O through the control connection.
        args.push("-peer_detached".into());
    }
    args.extend(release.iter().flat_map(OtpRelease::boot_flags));
    for directory in &erlang.code_paths {
        let is_own = launcher(options).is_some()
            || options
                .current_dir
                .as_ref()
                .is_some_and(|own| own.join(directory).exists());
        args.extend([
            "-pa".into(),
            if is_own {
                directory.into()
            } else {
                absolute(directory)?.into()
            },
        ]);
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
    let given = given_flags(&args, &options.given.env);
    // Normalize the flag names before comparing them. `+S4` means `+S 4`, so drop the digits. `+SP`
    // sets the same value as `+S`, but as a percentage, so drop the `P`.
    let is_given = |name| {
        given
            .iter()
            .any(|flag| flag.name.replace('P', "").split(char::is_numeric).next() == Some(name))
    };
    let defaults = DEFAULT_FLAGS
        .into_iter()
        .filter(|[name, _]| !is_given(name))
        .flatten()
        .map(OsString::from);
    let program = erlang
        .install
        .as_ref()
        .map(|root| root.join("bin/erl"))
        .or_else(|| release?.erl);
    Ok(Exec {
        program: program.unwrap_or_else(|| "erl".into()),
        args: defaults.chain(args).collect(),
    })
}

fn absolute(path: &Path) -> Result<PathBuf, ErlangSetupError> {
    std::path::absolute(path).map_err(|error| ErlangSetupError::Path(path.to_owned(), error))
}

/// Reads the release of the node, if it has one.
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
        given.extend(
            flags::parse(
                &node_env_var(env, name)
                    .unwrap_or_default()
                    .to_string_lossy(),
                name,
            )
            .unwrap_or_default(),
        );
    }
    flags::expand_args_files(given.clone()).unwrap_or(given)
}
