//! What a test calls to skip itself, or to add a comment to its report.

use std::panic::resume_unwind;

use super::everywhere;
use crate::api::options::StartOptions;
use crate::diag::error::Error;
use crate::diag::panic::Skip;
use crate::origin::Peer;
use crate::scope;
use crate::util::truncate;

/// Skips the test or the init that calls it, for the reason `why`; Common Test's `{skip, Reason}`.
///
/// It unwinds like a panic, without a message. Call it on the thread of the test, or in a task whose panic the test
/// passes on with [`resume_unwind`]. Elsewhere it has no effect, and the report of a failed test says so. A skip does
/// not change the exit status, unless `PEER_FAIL_ON_SKIP=1` turns it into a failure. If an init skips, everything below
/// it is skipped. Stock libtest and nextest cannot skip: there the test passes, and a line on standard error has the
/// reason. A reason longer than 64 KiB loses its middle.
///
/// ```no_run
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 2)]
/// async fn survives_a_partition(nodes: Nodes) {
///     if !std::path::Path::new("/dev/net/tun").exists() {
///         peer::skip("there is no tun device here");
///     }
///     assert_eq!(nodes.len(), 2);
/// }
/// # fn main() {}
/// ```
pub fn skip(why: impl Into<String>) -> ! {
    let why = truncate::text(&why.into()).into_owned();
    if let Some(scope) = scope::scope() {
        scope.panics().skip(&why);
    }
    resume_unwind(Box::new(Skip(why)))
}

/// Implements `ct_peer!(options, release)`: skips the test if that release of OTP is not installed.
pub fn ct_peer_or_skip(path: &str, options: StartOptions) -> impl Future<Output = Result<Peer, Error>> + use<> {
    let release = options.release.clone().unwrap_or_default();
    let start = scope::ct_peer(path, options);
    async move {
        match start.await {
            Err(error) if error.is_not_available() => {
                skip(format!("OTP {release} is not available: add its `bin` to PATH"))
            }
            started => started,
        }
    }
}

/// Adds a line to the report of the test that calls it; Common Test's `ct:comment/1`. JSON and JUnit reports always
/// contain it. The text report contains it only if the test fails. A hook around a test comments on that test. A hook
/// of a group or of the suite comments on itself, and only a failed hook is reported.
///
/// In a body that runs [everywhere](crate::Rank) the line names the rank. Outside of tests and hooks the line is
/// dropped. A text longer than 64 KiB loses its middle. A test keeps the last MiB of its comments.
///
/// ```no_run
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 3)]
/// async fn elects_a_leader(nodes: Nodes) {
///     let rounds = nodes.len();
///     peer::comment(format!("{rounds} rounds until there was a leader"));
/// }
/// # fn main() {}
/// ```
pub fn comment(text: impl Into<String>) {
    let text = truncate::text(&text.into()).into_owned();
    if everywhere::comment(&text) {
        return;
    }
    if let Some(scope) = scope::scope() {
        scope.comment(text);
    }
}
