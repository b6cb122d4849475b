//! Generates names that no other process generates.
//!
//! A name has the form that OTP gives it: a prefix, a counter and the process id. A pid is unique
//! only in its pid namespace, while containers may share a network, a directory or a database
//! server. No lock is visible in all of those cases. So outside of the machine's initial namespace,
//! the counter starts at a random number.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::LazyLock;

use rand::RngExt;
use rand::rand_core::UnwrapErr;

use crate::os::processes;
use crate::util::mutex::Mutex;
use crate::util::name::{MAX_DERIVED_LENGTH, keep_name_characters, truncated};
use crate::util::random::SysRng;

/// The number of bytes reserved for the unique suffix of a name that `ct_peer!` makes. The suffix
/// has a counter and a process id, each after a hyphen.
const UNIQUE_SUFFIX_LENGTH: usize = "-99999-4194304".len();
/// The most digits that a random counter and a process id have together. Node names and the paths
/// of sockets have room for them.
const SUFFIX_DIGITS: u32 = 11;
/// The most digits of a random counter, so that it fits into 32 bits as a process id does.
const MAX_COUNTER_DIGITS: u32 = 9;

/// The prefixes of the names that this process has generated.
static PREFIXES: LazyLock<Mutex<HashMap<String, PrefixUsage>>> = LazyLock::new(Mutex::default);

struct PrefixUsage {
    next_number: u64,
    /// The source of the prefix when it was first used.
    source: PrefixSource,
}

#[derive(Clone, Copy)]
enum PrefixSource {
    /// The user has passed the prefix to [`random_name`].
    User,
    /// The prefix is the default one, or is derived from a function.
    Library,
}

/// Returns a node name that is unique on this machine, in the form `prefix-N-ospid`. `N` counts the
/// names with this prefix, and `ospid` is the id of this process. The default prefix is `peer`.
///
/// `N` starts at 1. In a container or another pid namespace, it starts at a random number of up to
/// nine digits, because a process of another container may have the same id. Equal names are then
/// very unlikely, but not impossible.
///
/// Mirrors OTP's `random_name/0` and `random_name/1`.
///
/// ```
/// let name = peer::random_name("store");
/// assert!(name.starts_with("store-") && name.ends_with(&format!("-{}", std::process::id())));
/// assert!(peer::random_name(None).starts_with("peer-"));
/// ```
pub fn random_name<'a>(prefix: impl Into<Option<&'a str>>) -> String {
    match prefix.into() {
        Some(prefix) => with_unique_suffix(prefix, PrefixSource::User),
        None => with_unique_suffix("peer", PrefixSource::Library),
    }
}

/// Returns the part of a node name that the user has chosen: the whole name, or the prefix of a
/// [`random_name`]. A name that was derived from a test has no such part.
pub fn chosen_part(name: &str) -> Option<&str> {
    let Some(prefix) = strip_unique_suffix(name) else {
        return Some(name);
    };

    let source = PREFIXES.lock().get(prefix).map(|usage| usage.source);
    match source {
        Some(PrefixSource::User) => Some(prefix),
        Some(PrefixSource::Library) => None,
        // The name only looks like a generated one.
        None => Some(name),
    }
}

/// Appends a counter and the process id to `prefix`. Each prefix has its own counter.
fn with_unique_suffix(prefix: &str, source: PrefixSource) -> String {
    let mut prefixes = PREFIXES.lock();
    let usage = prefixes.entry(prefix.to_owned()).or_insert(PrefixUsage {
        next_number: first_number(),
        source,
    });

    let number = usage.next_number;
    usage.next_number += 1;
    format!("{prefix}-{number}-{}", std::process::id())
}

/// Returns the number at which this process starts the counters in its names.
pub fn first_number() -> u64 {
    static FIRST: LazyLock<u64> = LazyLock::new(|| match processes::pid_namespace() {
        None => 1,
        Some(_) => UnwrapErr(SysRng).random_range(random_first_numbers(std::process::id())),
    });
    *FIRST
}

/// Returns the numbers at which the process `pid` of a container may start a counter. They have the
/// digits that the pid leaves free, so the low pids, which containers often have in common, get the
/// most.
fn random_first_numbers(pid: u32) -> Range<u64> {
    let pid_digits = pid.ilog10() + 1;
    let digits = (SUFFIX_DIGITS - pid_digits).min(MAX_COUNTER_DIGITS);
    let lowest = 10_u64.pow(digits - 1);
    // The numbers that begin with 9 are room for counting.
    lowest..9 * lowest
}

/// Undoes [`with_unique_suffix`]. Returns `None` if `name` has no such suffix.
fn strip_unique_suffix(name: &str) -> Option<&str> {
    let without_pid = name.strip_suffix(&format!("-{}", std::process::id()))?;
    let (prefix, _counter) = without_pid.rsplit_once('-')?;
    Some(prefix)
}

/// Derives a peer name from a function, as Erlang's Common Test does. The name consists of the
/// module, the function, a counter and the process id. `path` is the function's path as the
/// compiler reports it.
pub fn from_function(path: &str) -> String {
    // The macro defines a nested function named `here` and passes its path, so strip that last
    // segment.
    let path = path.strip_suffix("::here").unwrap_or(path);
    // Leave out the segments of anonymous constants (`_`) and of closures (`{{closure}}`).
    let is_named = |part: &&str| !part.is_empty() && *part != "_" && !part.starts_with('{');
    let parts: Vec<String> = path
        .split("::")
        .filter(is_named)
        .map(keep_name_characters)
        .collect();

    let prefix = truncated(parts.join("-"), MAX_DERIVED_LENGTH - UNIQUE_SUFFIX_LENGTH);
    with_unique_suffix(&prefix, PrefixSource::Library)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::name::invalid_reason;

    #[test]
    fn names_follow_common_test() {
        let name = from_function("my_suite::_::by_hand::{{closure}}::here");
        assert!(name.starts_with("my_suite-by_hand-"), "{name}");

        for (path, prefix) in [
            ("suite::größe::here", "suite-größe-"),
            ("suite::_::測試::{{closure}}::here", "suite-測試-"),
            ("suite::a\u{1b}[b \u{202e}c::here", "suite-abc-"),
        ] {
            let name = from_function(path);
            assert!(
                name.starts_with(prefix) && invalid_reason(&name).is_none(),
                "{name}"
            );
        }

        let long = from_function(&format!("suite::x{}::here", "測".repeat(64)));
        assert!(
            long.len() <= 64 && long.ends_with(&format!("-{}", std::process::id())),
            "{long}"
        );
    }

    #[test]
    fn a_random_counter_has_the_digits_that_the_pid_leaves() {
        assert_eq!(random_first_numbers(1), 100_000_000..900_000_000);
        assert_eq!(random_first_numbers(99), 100_000_000..900_000_000);
        assert_eq!(random_first_numbers(100), 10_000_000..90_000_000);
        assert_eq!(random_first_numbers(4_194_304), 1000..9000);
    }

    #[test]
    fn only_a_given_name_or_prefix_is_chosen() {
        let names = [
            "db-1".to_owned(),
            random_name("my-db"),
            random_name(None),
            from_function("suite::chosen"),
        ];
        assert_eq!(
            names.each_ref().map(|name| chosen_part(name)),
            [Some("db-1"), Some("my-db"), None, None]
        );
    }
}
