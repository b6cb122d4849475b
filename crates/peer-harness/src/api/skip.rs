//! Functions with which a test skips itself, or adds a comment to its report.

use std::panic::resume_unwind;

use peer_base::text::truncate;
use peer_node::diag::error::Error;
use peer_node::diag::panic::SkipPayload;
use peer_runtime::facade::scope;
use peer_runtime::{Peer, StartOptions};

use crate::everywhere;

/// Skips the calling test or init hook, for the reason `why`. It corresponds to `{skip, Reason}` in
/// Common Test.
///
/// Needs the feature `test`.
///
/// This function unwinds like a panic, but prints no message. Call it on the test's thread, or in a
/// task whose panic the test propagates with [`resume_unwind`]. Anywhere else it does not skip the
/// test; if the test fails, its report mentions the ineffective call.
///
/// A skip does not change the exit status, unless `PEER_FAIL_ON_SKIP=1` turns it into a failure. If
/// an init hook skips, all tests that it would have prepared are skipped. Stock libtest and nextest
/// cannot skip a running test: under them the test passes, and the reason is printed on standard
/// error. If nextest's log lacks the reason, add `--success-output final`. A reason longer than
/// 64 KiB is truncated in the middle.
///
/// A skip hides no failure. A test still fails if an earlier attempt has failed, if one of its
/// peers has crashed unnoticed before the skip, or if it has leaked a process under
/// `leaks = "fail"`. The same holds for an init hook and its group.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 2)]
/// async fn survives_a_partition(nodes: Nodes) {
///     if !std::path::Path::new("/dev/net/tun").exists() {
///         peer::skip("there is no tun device here");
///     }
///     assert_eq!(nodes.len(), 2);
/// }
/// ```
pub fn skip(why: impl Into<String>) -> ! {
    let why = truncate::omit_middle(&why.into()).into_owned();
    scope::scope().panics().record_skip(&why);
    resume_unwind(Box::new(SkipPayload(why)))
}

/// Implements `ct_peer!(options, release)`: skips the test if that release of OTP is not installed.
pub fn ct_peer_or_skip(
    path: &str,
    options: StartOptions,
) -> impl Future<Output = Result<Peer, Error>> + use<> {
    let release = options.release.clone().unwrap_or_default();
    let start = scope::ct_peer(path, options);
    async move {
        match start.await {
            Err(error) if error.is_not_available() => skip(format!(
                "OTP {release} is not available: add its `bin` to PATH"
            )),
            started => started,
        }
    }
}

/// Adds a comment line to the report of the calling test. It corresponds to `ct:comment/1` in
/// Common Test.
///
/// Needs the feature `test`.
///
/// JSON and JUnit reports always contain the comment. The text report contains it only if the test
/// fails. A comment from a per-test hook is added to that test's report. A comment from a group
/// hook or a suite hook is added to the hook's own report, which is shown only if the hook fails.
///
/// In a body that runs [everywhere](crate::Rank), the comment is prefixed with the rank. Outside of
/// tests and hooks, the comment is discarded. A text longer than 64 KiB is truncated in the middle.
/// Only the last MiB of a test's comments is kept.
///
/// ```test_harness
/// use peer::prelude::*;
///
/// #[peer_test(nodes = 3)]
/// async fn elects_a_leader(nodes: Nodes) {
///     let rounds = nodes.len();
///     peer::comment(format!("{rounds} rounds until there was a leader"));
/// }
/// ```
pub fn comment(text: impl Into<String>) {
    let text = truncate::omit_middle(&text.into()).into_owned();
    // In a rank, the comment goes to the origin, which writes the report.
    if everywhere::forward_comment(&text) {
        return;
    }
    scope::scope().records().add_comment(text);
}
