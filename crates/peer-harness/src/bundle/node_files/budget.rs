//! Limits the bytes that the attempts of a run copy into their bundles.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use peer_base::util::sort;
use peer_runtime::facade::os::file::free_bytes;

use crate::bundle::run_directory::COPIED_BYTES_FILE;

/// The maximum number of bytes that an attempt copies from one file.
pub(super) const MAX_FILE_BYTES: u64 = 16 << 20;
/// The maximum number of bytes that an attempt copies from all files together.
const MAX_BUNDLE_BYTES: u64 = 64 << 20;
/// Once a run has copied this many bytes into bundles, each further bundle is limited to
/// [`MIN_BUDGET_BYTES`].
const RUN_BUDGET_BYTES: u64 = 1 << 30;
const MIN_BUDGET_BYTES: u64 = 1 << 20;
/// The free disk space, in bytes, that must remain after copying, so that reports can still be
/// written.
const RESERVED_DISK_BYTES: u64 = 32 << 20;

/// How many bytes an attempt may copy.
pub(super) fn copy_budget(run: &Path) -> u64 {
    let records = fs::read_to_string(run.join(COPIED_BYTES_FILE)).unwrap_or_default();
    let copied: u64 = records.lines().flat_map(str::parse::<u64>).sum();
    let budget = RUN_BUDGET_BYTES
        .saturating_sub(copied)
        .clamp(MIN_BUDGET_BYTES, MAX_BUNDLE_BYTES);

    let free = free_bytes(run).unwrap_or(u64::MAX);
    budget.min(free.saturating_sub(RESERVED_DISK_BYTES))
}

/// How many bytes an attempt may copy from each of the logs with these `sizes`. Each log gets one
/// share of the `budget`, and all other files together get one more. What a small log does not need
/// is shared again.
pub(super) fn log_limit(mut sizes: Vec<u64>, budget: u64) -> u64 {
    sort::by_key(&mut sizes, |size| *size);

    let mut remaining = budget;
    let mut shares = sizes.len() as u64 + 1;
    for size in sizes {
        if size > remaining / shares {
            break;
        }
        remaining -= size;
        shares -= 1;
    }
    MAX_FILE_BYTES.min(remaining / shares)
}

pub(super) fn record_copied_bytes(run: &Path, bytes: u64) -> io::Result<()> {
    let path = run.join(COPIED_BYTES_FILE);
    let mut file = File::options().append(true).create(true).open(path)?;
    file.write_all(format!("{bytes}\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::run_directory;

    #[test]
    fn a_run_with_many_copies_gets_less_room() {
        let run = run_directory::create_unique_dir(&std::env::temp_dir(), "peer-budget").unwrap();
        assert_eq!(copy_budget(&run), MAX_BUNDLE_BYTES);
        fs::write(
            run.join(COPIED_BYTES_FILE),
            format!("{MAX_BUNDLE_BYTES}\n").repeat(16),
        )
        .unwrap();
        assert_eq!(copy_budget(&run), MIN_BUDGET_BYTES);
        fs::remove_dir_all(run).unwrap();
    }

    #[test]
    fn large_logs_share_what_small_ones_leave() {
        assert_eq!(log_limit(vec![900, 10, 800, 90], 1000), 300);
        assert_eq!(log_limit(vec![5], 0), 0);
        assert_eq!(log_limit(vec![0, 1 << 30], 1 << 30), MAX_FILE_BYTES);
    }

    #[test]
    fn the_record_of_copies_does_not_keep_a_run_directory() {
        let name = peer_base::text::unique_name::random_name("peer-copies");
        let run = run_directory::create_unique_dir(&std::env::temp_dir(), &name).unwrap();
        record_copied_bytes(&run, 1).unwrap();

        run_directory::remove_if_empty(&run);
        assert!(!run.exists(), "{}", run.display());
    }
}
