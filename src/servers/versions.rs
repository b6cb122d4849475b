//! The major versions that a test accepts.

use std::fmt;
use std::ops::{Range, RangeFrom, RangeInclusive, RangeTo, RangeToInclusive};

use serde::{Deserialize, Serialize};

use super::error::{ErrorKind, Result};

/// The major versions of a server that a test accepts: a number such as `15`, or a range such as
/// `15..` or `12..=16`. The default accepts all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    first: u32,
    last: u32,
}

impl Versions {
    pub(super) fn contains(self, major: u32) -> bool {
        (self.first..=self.last).contains(&major)
    }

    /// The newest accepted version, if there is a limit.
    fn newest(self) -> Option<u32> {
        (self.last != u32::MAX).then_some(self.last)
    }

    /// What selects an accepted version in the name of a package, such as `@15`.
    pub(super) fn package_suffix(self, separator: &str) -> String {
        match self.newest() {
            Some(major) => format!("{separator}{major}"),
            None => String::new(),
        }
    }

    /// Checks the version of the existing server that `variable` names.
    pub(super) fn check(self, variable: &str, major: u32) -> Result {
        if self.contains(major) {
            return Ok(());
        }
        Err(ErrorKind::NotInstalled.error(format!(
            "the server of `{variable}` has version {major}, but `version` asks for {self}"
        )))
    }
}

/// The first number in a text such as `postgres (PostgreSQL) 18beta1` or `Redis server v=7.0.15`.
pub(super) fn parse_major_version(text: &str) -> Option<u32> {
    text.split(|c: char| !c.is_ascii_digit())
        .find_map(|digits| digits.parse().ok())
}

impl Default for Versions {
    fn default() -> Self {
        (0..).into()
    }
}

impl From<RangeInclusive<u32>> for Versions {
    fn from(range: RangeInclusive<u32>) -> Self {
        Self {
            first: *range.start(),
            last: *range.end(),
        }
    }
}

impl From<u32> for Versions {
    fn from(major: u32) -> Self {
        (major..=major).into()
    }
}

impl From<Range<u32>> for Versions {
    fn from(range: Range<u32>) -> Self {
        (range.start..=range.end.saturating_sub(1)).into()
    }
}

impl From<RangeFrom<u32>> for Versions {
    fn from(range: RangeFrom<u32>) -> Self {
        (range.start..=u32::MAX).into()
    }
}

impl From<RangeTo<u32>> for Versions {
    fn from(range: RangeTo<u32>) -> Self {
        (0..range.end).into()
    }
}

impl From<RangeToInclusive<u32>> for Versions {
    fn from(range: RangeToInclusive<u32>) -> Self {
        (0..=range.end).into()
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.first, self.newest()) {
            (0, None) => f.write_str("any version"),
            (first, None) => write!(f, "version {first} or later"),
            (first, Some(last)) if first == last => write!(f, "version {first}"),
            (0, Some(last)) => write!(f, "version {last} or earlier"),
            (first, Some(last)) => write!(f, "a version from {first} to {last}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_keep_their_bounds() {
        let accepted = |versions: Versions| {
            Vec::from_iter((14..=17).filter(|major| versions.contains(*major)))
        };
        assert_eq!(accepted(15.into()), [15]);
        assert_eq!(accepted((16..).into()), [16, 17]);
        assert_eq!(accepted((15..17).into()), [15, 16]);
        assert_eq!(accepted((..15).into()), [14]);
        assert_eq!(accepted((..=15).into()), [14, 15]);
    }

    #[test]
    fn the_major_version_is_the_first_number() {
        let texts = [
            "postgres (PostgreSQL) 18beta1",
            "Valkey server v=8.1.0 bits=64",
            "none",
        ];
        assert_eq!(texts.map(parse_major_version), [Some(18), Some(8), None]);
    }
}
