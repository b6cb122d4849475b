//! The phrases that the reports about disks share.

/// Explains why a file has lost data although the node may seem to have synced it.
pub const RANGE_SYNC_NOTE: &str =
    "the node called `sync_file_range` on it, which makes nothing durable";

/// The maximum number of page ranges in one list.
const MAX_LISTED_RANGES: usize = 12;

/// Formats a number with its noun, as in `1 file` and `2 files`.
pub fn format_count(number: u64, noun: &str) -> String {
    let plural_suffix = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural_suffix}")
}

/// Lists ascending page numbers, as in `pages 0, 4-7`.
pub fn format_pages(numbers: &[u64]) -> String {
    if let [only] = numbers {
        return format!("page {only}");
    }

    let mut listed_ranges = Vec::new();
    let mut omitted_pages = 0;
    for range in numbers.chunk_by(|page, next| page + 1 == *next) {
        if listed_ranges.len() < MAX_LISTED_RANGES {
            listed_ranges.push(format_range(range));
        } else {
            omitted_pages += range.len();
        }
    }

    let list = listed_ranges.join(", ");
    if omitted_pages == 0 {
        format!("pages {list}")
    } else {
        format!("pages {list} and {omitted_pages} more")
    }
}

/// Formats one or more consecutive page numbers.
fn format_range(range: &[u64]) -> String {
    match range {
        [first, .., last] => format!("{first}-{last}"),
        _ => range[0].to_string(),
    }
}
