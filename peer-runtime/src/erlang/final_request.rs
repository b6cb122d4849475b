//! The last step of an Erlang node's command line: the user's `post_process_args`, and the quoting
//! for `ssh`.
//!
//! The command line has values that differ for each start, such as the origin's port. So, unlike
//! for other peers, the function runs before each spawn.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::sync::Arc;

use peer_base::text::secrets;
use peer_node::diag::error::Error;
use peer_node::diag::panic;

use super::command::{ANCHOR_ARGS, StartFlags};
use crate::options::PostProcessArgs;
use crate::os;
use crate::process::client::SpawnRequest;
use crate::process::launch;
use crate::state::handle::LaunchSpec;

/// Builds the request that is spawned. `base` is the request built from the options alone.
pub(super) async fn build(
    launch_spec: &LaunchSpec,
    start_flags: &StartFlags,
    base: &SpawnRequest,
) -> Result<SpawnRequest, Error> {
    let options = &launch_spec.options;
    let exec = options.exec.as_ref();
    let ssh = exec.filter(|exec| exec.launcher() == Some("ssh"));
    let mut request = start_flags.spawn_request(base);

    if let Some(function) = &options.given.post_process_args {
        request.args = post_process(function, request.args, launch_spec).await?;
        // The function may have added a password.
        secrets::add_from_arguments(&request.args);
        launch::check_processed_args(&request.args, options)?;
        let flags = start_flags.required_flags(&request.args);
        restore_flags(&mut request.args, &flags).map_err(Error::bad_option)?;
    } else if let Some(ssh) = ssh {
        // Quote the arguments of `erl`, which follow those of `exec`, because `ssh` joins them into
        // one command for the remote shell.
        for arg in &mut request.args[ssh.args.len()..] {
            *arg = shell_quote(arg);
        }
    }

    if ssh.is_some() {
        // Do not let other `ssh` sessions share this connection, because it closes when this peer
        // exits. The user's function does not see this option, so that it finds the arguments of
        // `exec` at the positions where the user has written them.
        request.args.insert(0, "-oControlMaster=no".into());
    }
    Ok(request)
}

/// Calls the user's function in the peer's scope. It may block or panic, so it must not run on the
/// I/O thread.
async fn post_process(
    function: &PostProcessArgs,
    args: Vec<OsString>,
    launch_spec: &LaunchSpec,
) -> Result<Vec<OsString>, Error> {
    let function = Arc::clone(function);
    let owner = Arc::clone(&launch_spec.owner);
    let call = tokio::task::spawn_blocking(move || {
        let _entered = owner.enter_thread();
        function(args)
    });

    call.await.map_err(|error| {
        let problem = match error.try_into_panic() {
            Ok(payload) => format!("panicked: {}", panic::message(&*payload)),
            Err(error) => format!("did not run: {error}"),
        };
        Error::bad_option(format!("`post_process_args` {problem}"))
    })
}

/// Makes sure that `args`, the result of the user's function, passes each of `flags` to `erl`.
/// Without them, a node may listen on all interfaces, start an EPMD daemon, or miss its origin.
fn restore_flags(args: &mut Vec<OsString>, flags: &[OsString]) -> Result<(), String> {
    let line = without_quoting(args);
    let mut missing: Vec<OsString> = Vec::new();
    // Each chunk is a flag with its values.
    for flag in flags.chunk_by(|_, next| !next.as_bytes().starts_with(b"-")) {
        if line.contains(without_quoting(flag).as_str()) {
            quote_joined_flags(args, flag);
        } else {
            missing.extend_from_slice(flag);
        }
    }

    if missing.is_empty() || insert_after_anchor(args, &missing) {
        return Ok(());
    }
    Err(format!(
        "the result of `post_process_args` lacks the flag `{}` with the value that the node \
         needs: keep it, or keep `-user peer` without quotes, after which it is put back",
        missing[0].to_string_lossy()
    ))
}

/// Returns the letters, digits and hyphens of `words`, which joining and quoting do not change.
fn without_quoting(words: &[OsString]) -> String {
    let mut text = words.join(OsStr::new("")).to_string_lossy().into_owned();
    text.retain(|character| character.is_ascii_alphanumeric() || character == '-');
    text
}

/// Inserts `flags` after [`ANCHOR_ARGS`], which may be arguments or a part of a shell command.
/// Returns `false` if they are neither.
fn insert_after_anchor(args: &mut Vec<OsString>, flags: &[OsString]) -> bool {
    let anchor_start = args
        .windows(ANCHOR_ARGS.len())
        .position(|words| words == ANCHOR_ARGS);
    if let Some(start) = anchor_start {
        let end = start + ANCHOR_ARGS.len();
        args.splice(end..end, flags.iter().cloned());
        return true;
    }

    let anchor = ANCHOR_ARGS.join(" ");
    for arg in args {
        if let Some(start) = os::find_bytes(arg.as_bytes(), anchor.as_bytes()) {
            let (before, after) = arg.as_bytes().split_at(start + anchor.len());
            let mut command = OsString::from_vec(before.to_vec());
            for flag in flags {
                command.push(" ");
                command.push(shell_quote(flag));
            }
            command.push(OsStr::from_bytes(after));
            *arg = command;
            return true;
        }
    }
    false
}

/// Quotes `flags` in each argument that has them joined with spaces and without any quoting.
///
/// A function that joins the arguments in that way is right for all that the user has chosen. But
/// `flags` has paths that this library has chosen, such as one below the target directory, and
/// those may contain a space.
fn quote_joined_flags(args: &mut [OsString], flags: &[OsString]) {
    if flags.iter().all(|flag| is_safe_for_shell(flag)) {
        return;
    }

    let space = OsStr::new(" ");
    let joined = flags.join(space);
    let quoted: Vec<_> = flags.iter().map(|flag| shell_quote(flag)).collect();
    for arg in args {
        if let Some(start) = os::find_bytes(arg.as_bytes(), joined.as_bytes()) {
            let mut command = arg.as_bytes().to_vec();
            command.splice(start..start + joined.len(), quoted.join(space).into_vec());
            *arg = OsString::from_vec(command);
        }
    }
}

fn is_safe_for_shell(word: &OsStr) -> bool {
    let is_safe = |byte: &u8| byte.is_ascii_alphanumeric() || b"+,-./:=@_".contains(byte);
    !word.is_empty() && word.as_bytes().iter().all(is_safe)
}

/// Quotes `word` as a single shell word. A word with a NUL byte is returned unchanged, because
/// spawning rejects it later.
fn shell_quote(word: &OsStr) -> OsString {
    match shlex::bytes::try_quote(word.as_bytes()) {
        Ok(quoted) => OsStr::from_bytes(&quoted).to_owned(),
        Err(_) => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_quoting(args: [&str; 2], flags: [&str; 2]) -> [OsString; 2] {
        let mut args = args.map(OsString::from);
        quote_joined_flags(&mut args, &flags.map(OsString::from));
        args
    }

    #[test]
    fn flags_are_quoted_in_a_line_for_a_shell() {
        let joined = ["-c", "erl -user peer -pa /my lib -x"];
        assert_eq!(
            after_quoting(joined, ["-pa", "/my lib"]),
            ["-c", "erl -user peer -pa '/my lib' -x"]
        );
    }

    fn after_restoring(args: &[&str]) -> Result<Vec<OsString>, String> {
        let flags = ["-start_epmd", "false", "-config", "/my ip"].map(OsString::from);
        let mut args: Vec<OsString> = args.iter().map(OsString::from).collect();
        restore_flags(&mut args, &flags)?;
        Ok(args)
    }

    #[test]
    fn a_replaced_flag_is_put_back_before_that_of_the_user() {
        let args = ["-user", "peer", "-start_epmd", "false", "-config", "own"];
        assert_eq!(
            after_restoring(&args).unwrap(),
            [
                "-user",
                "peer",
                "-config",
                "/my ip",
                "-start_epmd",
                "false",
                "-config",
                "own"
            ]
        );
    }

    #[test]
    fn a_shell_command_gets_the_flags_that_it_lacks() {
        for command in ["erl -user peer -x", "erl -user peer -config /my ip -x"] {
            assert_eq!(
                after_restoring(&["-c", command]).unwrap(),
                ["-c", "erl -user peer -start_epmd false -config '/my ip' -x"]
            );
        }
    }

    #[test]
    fn a_quoted_flag_is_not_missing() {
        for command in [
            "erl '-user' 'peer' '-start_epmd' 'false' '-config' '/my ip'",
            r"erl -user peer -start_epmd false -config /my\ ip",
        ] {
            assert_eq!(after_restoring(&[command]).unwrap(), [command]);
        }
    }

    #[test]
    fn a_flag_that_cannot_be_put_back_is_named() {
        let problem = after_restoring(&["-start_epmd", "false"]).unwrap_err();
        assert!(problem.contains("`-config`"), "{problem}");
    }

    #[test]
    fn arguments_that_work_stay_unchanged() {
        for args in [
            ["-pa", "/my lib"],
            ["-c", "'erl' '-pa' '/my lib'"],
            ["-c", r"erl -pa /my\ lib"],
        ] {
            assert_eq!(after_quoting(args, ["-pa", "/my lib"]), args);
        }

        let args = ["-c", "erl -origin g1h+/w=="];
        assert_eq!(after_quoting(args, ["-origin", "g1h+/w=="]), args);
    }
}
