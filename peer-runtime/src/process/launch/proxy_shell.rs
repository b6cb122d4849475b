//! Keeps the `ssh` of a jump host from offering its connection to others: that connection ends with this process.
//!
//! Options of the command line do not reach that `ssh`. But `ssh` starts it by `$SHELL -c`, for `ProxyJump` and for
//! `ProxyCommand`. So this executable takes the place of the shell, adds the option, and executes the user's shell.

use std::env;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;

use crate::api::options::EnvValue;
use crate::os::{self, loader, processes};
use crate::process::client;

const SHELL: &str = "SHELL";
/// Holds the user's value of that variable.
const USER_SHELL: &str = "PEER_SSH_SHELL";

/// The variables for `ssh`.
pub(super) fn variables() -> Vec<(OsString, EnvValue)> {
    // A portable copy does not start without its library path.
    if loader::variable().is_some() {
        return Vec::new();
    }
    let shell = env::var_os(SHELL).filter(|shell| !shell.is_empty()).unwrap_or_else(|| "/bin/sh".into());
    let own = processes::executable(std::process::id());
    vec![(SHELL.into(), EnvValue::Set(own.into())), (USER_SHELL.into(), EnvValue::Set(shell))]
}

/// Executes the user's shell, if this process was started in its place.
pub(crate) fn serve_if_asked(args: &[OsString]) {
    if let Err(error) = become_shell_if_asked(args) {
        // Fails if standard error is closed.
        let _ = writeln!(io::stderr(), "peer: {error}");
        os::exit_now(1);
    }
}

fn become_shell_if_asked(args: &[OsString]) -> io::Result<()> {
    let Some(shell) = env::var_os(USER_SHELL) else { return Ok(()) };
    let Some((_, args)) = args.split_first().filter(|(own, _)| env::var_os(SHELL).as_ref() == Some(own)) else {
        return Ok(());
    };
    if let [flag, command] = args
        && let Some((program, rest)) = command.to_str().and_then(|it| it.strip_prefix("exec ")?.split_once([' ', '\t']))
        && Path::new(program).ends_with("ssh")
    {
        // The variables stay for the next jump host.
        let command = format!("exec {program} -o ControlMaster=no {rest}");
        return Err(client::replace(&shell, &[flag.clone(), command.into()], &[]));
    }
    Err(client::replace(&shell, args, &[(SHELL, &shell)]))
}
