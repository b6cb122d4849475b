//! Runs a tool to its end, and turns its exit status and output into a result.

use peer_base::diag::reason::Reason;
use peer_base::text::file_name;
use peer_base::text::unique_name;
use peer_base::util::search_path::without_executable_suffix;
use peer_node::diag::error::{DetailedKind, Error};

use super::boot::{AbandonOnDrop, Start};
use crate::options::{Input, StartOptions};
use crate::verdicts::observation::Observation;

/// How many bytes of the program's name become part of the peer's name.
const MAX_NAME_PREFIX_BYTES: usize = 40;

/// Completes the options of a tool, or refuses those that cannot apply to it.
pub(crate) fn prepare_options(mut options: StartOptions) -> Result<StartOptions, Error> {
    if options.program.is_none() {
        return Err(
            Error::bad_option("`peer::run` needs the option `program`".to_owned())
                .hint("pass a `Command`, or `StartOptions::new().program(..)`"),
        );
    }
    if let Some(ready) = &options.ready {
        return Err(Error::option(
            "ready",
            ready,
            "`peer::run` waits for the end of the program",
        )
        .hint("remove this option, or start a server with `ct_peer!`"));
    }
    if options.input == Input::Fed {
        return Err(
            Error::option("input", "Fed", "`peer::run` returns no handle to write to")
                .hint("start the program with `ct_peer!`, and write with `Peer::input`"),
        );
    }

    if options.name.is_none() {
        let program = program_name(&options);
        let stem = without_executable_suffix(&program);
        let prefix = file_name::for_path(stem, MAX_NAME_PREFIX_BYTES);
        let prefix = if prefix.is_empty() {
            None
        } else {
            Some(&*prefix)
        };
        options.name = Some(unique_name::random_name(prefix));
    }
    Ok(options.separate_stderr(true))
}

/// Waits for the end of the tool, and returns its standard output. Fails unless the tool exits with
/// status 0 and its output can be read.
pub(crate) async fn wait_for_output(start: Start) -> Result<String, Error> {
    let peer = start.await?;
    let tool = peer.current();
    // The tool must not run on if this future is dropped during the wait.
    let mut guard = AbandonOnDrop::new(peer);
    let reason = tool.lifecycle.wait_gone().await;
    guard.disarm();
    tool.lifecycle.wait_for_forwarded_output().await;

    tool.observe(Observation::Output);
    if tool.has_crashed() {
        // A test may expect the tool to fail, but hardly to crash. So the error does not count as
        // a reading of the exit status, which would excuse the crash.
        tool.observe(Observation::Error);
    } else {
        tool.observe(Observation::ExitStatus);
    }

    let operation = format!("running `{}`", program_name(&tool.identity.options.given));
    if reason != Reason::Exited(0) {
        let message = tool.explain(&reason);
        return Err(tool.error(DetailedKind::ToolFailed(reason), operation, message));
    }

    let lines = tool
        .console
        .lines()
        .map_err(|loss| tool.error(DetailedKind::Io, operation, loss.to_string()))?;
    Ok(lines
        .iter()
        .filter(|line| !line.is_stderr())
        .map(|line| String::from_utf8_lossy(line.bytes()))
        .collect())
}

fn program_name(options: &StartOptions) -> String {
    options
        .program
        .as_ref()
        .and_then(|exec| exec.program.file_name())
        .unwrap_or_default()
        .display()
        .to_string()
}
