//! The variables that ask for core files, and that limit their size.

use peer_base::text::sizes;
use peer_base::util::setting::{self, InvalidVariable};
use peer_inspect::CoreSettings;

use crate::resources::priv_dir_base;

/// Asks for core files. They are off by default, because they contain the memory and the environment
/// of a process, and so the secrets of a CI job.
pub const CORES_VARIABLE: &str = "PEER_DUMP_CORES";
/// How much disk space the core files of a run may take, with their executables and libraries.
pub const LIMIT_VARIABLE: &str = "PEER_DUMP_CORES_LIMIT";

const DEFAULT_LIMIT_BYTES: u64 = 4 << 30;

pub fn are_cores_wanted() -> bool {
    setting::is_on(CORES_VARIABLE)
}

/// Parses [`LIMIT_VARIABLE`].
pub fn chosen_limit() -> Result<Option<u64>, InvalidVariable> {
    setting::parse_variable(LIMIT_VARIABLE, |text| {
        sizes::parse_bytes(text).ok_or("a size such as 500MiB or 16GiB")
    })
}

/// Returns the limit in bytes. The harness reports an invalid one before any test runs.
pub fn limit_bytes() -> u64 {
    chosen_limit().ok().flatten().unwrap_or(DEFAULT_LIMIT_BYTES)
}

/// Returns `None` unless the user wants core files.
pub(super) fn for_new_process() -> Option<CoreSettings> {
    are_cores_wanted().then(|| CoreSettings {
        directory: priv_dir_base,
        max_bytes: limit_bytes(),
    })
}
