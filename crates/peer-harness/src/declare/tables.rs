//! Detects that the linker has removed the entries of the tables, to which no code refers.

use peer_base::os::link_tables::DROPPED_TABLES_HINT;
use peer_runtime::facade::hook::PEER_HARNESS;

/// Has an entry from `peer::main!()`. That entry is in the crate of the tests, so the linker treats
/// it as it does those of tests and hooks. The entry of a library can survive without them, because
/// rustc puts a pointer to it among the library's other data on Windows.
#[linkme::distributed_slice]
pub static PEER_MAIN_MARKER: [u8];

/// Returns the problem if the linker has removed the entry that this crate always has.
pub(crate) fn dropped_tables() -> Option<String> {
    PEER_HARNESS.is_empty().then(dropped_tables_message)
}

/// Like [`dropped_tables`], but also expects the entry of `peer::main!()`.
#[cfg(feature = "harness")]
pub(crate) fn dropped_tables_of_main() -> Option<String> {
    if PEER_MAIN_MARKER.is_empty() {
        return Some(dropped_tables_message());
    }
    dropped_tables()
}

fn dropped_tables_message() -> String {
    format!(
        "the linker has removed the tables of tests and hooks from this executable: \
         {DROPPED_TABLES_HINT}"
    )
}
