//! Detects that the linker has removed the entries of the tables, to which no code refers.

use peer_base::os::link_tables::DROPPED_TABLES_HINT;
use peer_runtime::facade::hook::PEER_HARNESS;

/// Holds one entry for each `peer::main!()` in this executable.
#[linkme::distributed_slice]
pub static PEER_MAIN_MARKER: [u8];

/// Returns the problem if the tables cannot be trusted. `table` must be one to which the crate of
/// the tests has added an entry.
///
/// This crate's own entry can survive without those of the tests: on Windows, rustc puts a pointer
/// to it among the other data of the library.
pub(crate) fn dropped_tables<T>(table: &[T]) -> Option<String> {
    let is_dropped = table.is_empty() || PEER_HARNESS.is_empty();
    is_dropped.then(|| {
        format!(
            "the linker has removed the tables of tests and hooks from this executable: \
             {DROPPED_TABLES_HINT}"
        )
    })
}
