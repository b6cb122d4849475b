//! The start options that the arguments of a test ask for.

use super::current;
use super::handle::Scope;
use crate::options::StartOptions;

/// Returns start options with the `disks`, `fillable`, `incremental_syncs` and `clocks` of the calling `#[peer_test]`.
///
/// Needs the feature `test`.
///
/// These arguments apply to the test's `nodes`, and not to the peers that its body starts. A helper that begins with these
/// options follows them, too, as `peer::servers` does. Outside a `#[peer_test]` and its per-test hooks, the result has
/// the defaults.
///
/// ```no_run
/// async fn start_store() -> peer::Result<peer::Peer> {
///     Ok(peer::ct_peer!(peer::test_options().program("mydb")).await?)
/// }
/// ```
pub fn test_options() -> StartOptions {
    current::scope().0.test_options.get().cloned().unwrap_or_default()
}

impl Scope {
    /// Sets the result of [`test_options`]. Only the first call has an effect.
    pub fn set_test_options(&self, options: StartOptions) {
        self.0.test_options.get_or_init(|| options);
    }
}
