//! Runs a tool in the current scope.

use peer_node::diag::error::Error;

use super::current::start_link;
use crate::control::boot::Start;
use crate::control::tool;
use crate::options::StartOptions;

/// Runs a tool to its end, and returns its standard output.
///
/// `options` are a `std::process::Command`, or [`StartOptions`] with a `program`. The tool is a
/// linked peer: it does not outlive its test, it joins the test's network, and a report shows its
/// output. It is named after its program, unless the options have a `name`. Synchronous code waits
/// with [`block_on`](crate::block_on).
///
/// The tool starts when the future is first polled, and is killed if the future is dropped. Only
/// the test's own time limit applies. The result keeps its last line break, and invalid UTF-8 is
/// replaced. Standard error is never part of it, whatever the option `separate_stderr` says.
///
/// # Errors
/// Fails unless the tool exits with status 0. The error shows the last lines of standard output and
/// standard error, and [`Error::down_reason`] returns the status. A test that handles this error
/// gets no warning about the exit, unless the tool has crashed: by a signal, a panic or an uncaught
/// exception.
///
/// Also fails as [`start_link`] does, and if [output was lost](crate::Peer::output). The options
/// `ready` and `input: Input::Fed` are refused.
///
/// ```
/// use std::process::Command;
/// # #[tokio::main] async fn main() -> peer::Result {
/// assert_eq!(
///     peer::run(Command::new("echo").arg("hello")).await?,
///     "hello\n"
/// );
/// let error = peer::run(Command::new("false")).await.unwrap_err();
/// assert_eq!(error.down_reason(), Some(&peer::Reason::Exited(1)));
/// # Ok(()) }
/// ```
pub fn run(
    options: impl Into<StartOptions>,
) -> impl Future<Output = Result<String, Error>> + Send + 'static {
    let start = match tool::prepare_options(options.into()) {
        Ok(options) => start_link(options),
        Err(error) => Start::failed(error),
    };
    tool::wait_for_output(start)
}
