//! The phrases that the reports about disks share.

pub const RANGE_SYNC: &str = "the node called `sync_file_range` on it, which makes nothing durable";
/// The maximum number of page ranges in one list.
const RANGES: usize = 12;

pub fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Lists ascending page numbers, as in `pages 0, 4-7`.
pub fn pages(numbers: &[u64]) -> String {
    let mut runs = numbers.chunk_by(|page, next| page + 1 == *next);
    let listed = runs.by_ref().take(RANGES).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    let listed = Vec::from_iter(listed).join(", ");
    match runs.flatten().count() {
        0 if numbers.len() == 1 => format!("page {listed}"),
        0 => format!("pages {listed}"),
        more => format!("pages {listed} and {more} more"),
    }
}
