//! Creates and validates node names, and reserves them while they are in use. It also has the names
//! of this process, of its executable and of this machine.

use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, MutexGuard, OnceLock};

use rustix::io::Errno;

use crate::util::mutex::Mutex;

/// The longest name that the option `name` accepts, in bytes.
pub const MAX_NAME_LENGTH: usize = 255;
/// The longest name that `ct_peer!` makes, in bytes.
const MAX_DERIVED_LENGTH: usize = 64;
/// The number of bytes reserved for the unique suffix of a name that `ct_peer!` makes. The suffix
/// has a counter below 100,000 and a process id, each after a hyphen.
const UNIQUE_SUFFIX_LENGTH: usize = "-99999-4194304".len();
/// The number of hex digits that Cargo appends to the name of a test executable.
const CARGO_HASH_LENGTH: usize = 16;

/// The prefixes of the names that this process has generated.
static PREFIXES: LazyLock<Mutex<HashMap<String, PrefixUsage>>> = LazyLock::new(Mutex::default);

struct PrefixUsage {
    name_count: u64,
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

/// Returns the name of a program, without the hash that Cargo appends to the names of test
/// executables.
pub fn from_program_path(path: &Path) -> String {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_hash = |hash: &str| {
        hash.len() == CARGO_HASH_LENGTH && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    match name.rsplit_once('-') {
        Some((name, hash)) if is_hash(hash) => name.to_owned(),
        _ => name.into_owned(),
    }
}

/// Appends a counter and the process id to `prefix`. The counter is the number of names that this
/// process has made with this prefix.
fn with_unique_suffix(prefix: &str, source: PrefixSource) -> String {
    let mut prefixes = PREFIXES.lock();
    let usage = prefixes.entry(prefix.to_owned()).or_insert(PrefixUsage {
        name_count: 0,
        source,
    });
    usage.name_count += 1;
    format!("{prefix}-{}-{}", usage.name_count, std::process::id())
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

/// Removes all characters except digits, `_`, `-`, and the letters of all scripts.
fn keep_name_characters(text: &str) -> String {
    text.chars()
        .filter(|c| c.is_alphanumeric() || matches!(c, '_' | '-'))
        .collect()
}

/// A file name for the path of a test, such as `suite-quick-boots` for `suite::quick::boots`. Has
/// at most `max_length` bytes.
pub fn for_file(path: &str, max_length: usize) -> String {
    let name = keep_name_characters(&path.replace("::", "-"));
    truncated(name, max_length)
}

fn truncated(mut name: String, max_length: usize) -> String {
    while name.len() > max_length {
        name.pop();
    }
    name
}

/// Checks a value of the option `name`, and returns the reason if it is invalid.
pub fn invalid_reason(name: &str) -> Option<&'static str> {
    if name.is_empty() {
        Some("it is empty")
    } else if name.len() > MAX_NAME_LENGTH {
        Some("it is longer than 255 bytes")
    } else if name.contains('@') {
        Some("it contains `@`; set the part after the `@` with the option `host`")
    } else if name.contains(char::is_whitespace) {
        Some("it contains white space")
    } else if name.contains(char::is_control) {
        Some("it contains a control character")
    } else {
        None
    }
}

/// The name of this machine, with its domain if it has one.
pub fn full_host_name() -> String {
    // Use `uname` instead of reading a file, which would need a free descriptor.
    let kernel = rustix::system::uname();
    let name = kernel.nodename().to_string_lossy();
    if name.is_empty() {
        "localhost".to_owned()
    } else {
        name.into_owned()
    }
}

pub fn short_host_name() -> String {
    let host = full_host_name();
    host.split('.')
        .next()
        .filter(|label| !label.is_empty())
        .unwrap_or("localhost")
        .to_owned()
}

/// The full name that an origin gave this process.
static NODE_NAME: OnceLock<String> = OnceLock::new();

pub fn set_node_name(name: &str) {
    // `set` cannot fail, because a process becomes a node only once.
    let _ = NODE_NAME.set(name.to_owned());
}

/// Returns the full name of this process: its node name if it is a node, and otherwise
/// `<package>-<ospid>@<host>`.
pub fn own_full_name() -> String {
    NODE_NAME
        .get()
        .cloned()
        .unwrap_or_else(|| format!("{}@{}", default_short_name(), short_host_name()))
}

/// Returns the part of [`own_full_name`] before the `@`.
pub fn own_short_name() -> String {
    let full_name = own_full_name();
    match full_name.split_once('@') {
        Some((short_name, _)) => short_name.to_owned(),
        None => full_name,
    }
}

/// Returns the path at which this executable was started. A rebuild may have put another file
/// there.
pub fn own_executable_path() -> PathBuf {
    let path = std::env::current_exe()
        .unwrap_or_else(|_| std::env::args_os().next().unwrap_or_default().into());
    // The kernel appends " (deleted)" to the path once the executable has been replaced.
    path.to_str()
        .and_then(|path| path.strip_suffix(" (deleted)"))
        .map(PathBuf::from)
        .unwrap_or(path)
}

/// Returns `<package>-<ospid>`, the name of a process that is not a node.
fn default_short_name() -> String {
    let name = match program_name() {
        Some(name) if invalid_reason(&name).is_none() => name,
        _ => "origin".to_owned(),
    };
    format!("{name}-{}", std::process::id())
}

fn program_name() -> Option<String> {
    // Cargo sets `CARGO_PKG_NAME` for the programs that it runs. Other programs are named after
    // their executable.
    if let Ok(package) = std::env::var("CARGO_PKG_NAME") {
        return Some(package);
    }
    let executable = std::env::current_exe().ok()?;
    Some(executable.file_stem()?.to_string_lossy().into_owned())
}

/// Reserves a peer's name, so that no other thread of this process can use it. The keeper process
/// separately prevents other processes from using the name.
#[derive(Debug)]
pub struct NameReservation {
    name: String,
}

fn reserved() -> MutexGuard<'static, HashSet<String>> {
    static RESERVED: OnceLock<Mutex<HashSet<String>>> = OnceLock::new();
    RESERVED.get_or_init(Mutex::default).lock()
}

impl NameReservation {
    /// Reserves `name` until the result is dropped. Fails with `AddrInUse` if it is reserved.
    pub fn take(name: &str) -> io::Result<Self> {
        let was_free = reserved().insert(name.to_owned());
        if !was_free {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        Ok(Self {
            name: name.to_owned(),
        })
    }
}

impl Drop for NameReservation {
    fn drop(&mut self) {
        reserved().remove(&self.name);
    }
}

/// Whether the error means that this process or the whole system has run out of file descriptors.
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

/// Returns the name of the socket that reserves a node name, in at most 107 bytes. A long node name
/// is shortened to a prefix plus its FNV-1a hash, which is the same in all builds.
pub fn socket_name(name: &str) -> Vec<u8> {
    let mut socket = b"peer-node/".to_vec();
    if name.len() <= MAX_DERIVED_LENGTH {
        socket.extend_from_slice(name.as_bytes());
    } else {
        let hash = fnv1a_hash(name);
        socket.extend_from_slice(&name.as_bytes()[..MAX_DERIVED_LENGTH]);
        socket.extend_from_slice(format!("{hash:032x}").as_bytes());
    }
    socket
}

fn fnv1a_hash(text: &str) -> u128 {
    const OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;

    let mut hash = OFFSET_BASIS;
    for byte in text.bytes() {
        hash = (hash ^ u128::from(byte)).wrapping_mul(PRIME);
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn a_name_is_held_once_and_can_be_taken_again() {
        for name in [random_name("held"), "x".repeat(255)] {
            let reserved = NameReservation::take(&name).unwrap();
            assert_eq!(
                NameReservation::take(&name).unwrap_err().kind(),
                io::ErrorKind::AddrInUse
            );
            drop(reserved);
            NameReservation::take(&name).unwrap();

            let socket = socket_name(&name);
            assert!(socket.len() <= 107);
        }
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
