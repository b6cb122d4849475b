//! Each test of a faulty store passes if `peer` finds the bug. `--nocapture` shows the findings.

mod fjall;
mod redb;
mod sled;
mod surrealkv;

use std::fmt::Display;

/// A value that spans several pages, even if a store compresses it.
fn value(key: u32) -> Vec<u8> {
    let numbers = std::iter::successors(Some(u64::from(key)), |n| {
        Some(n.wrapping_mul(6_364_136_223_846_793_005) + 1)
    });
    numbers.map(|n| (n >> 56) as u8).take(10_000).collect()
}

#[track_caller]
fn assert_reports(report: impl Display, parts: &[&str]) {
    println!("{report}");
    for part in parts {
        assert!(
            report.to_string().contains(part),
            "no `{part}` in the report"
        );
    }
}
