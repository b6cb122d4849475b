//! The frames of a stack, and the one rule for which of them are the user's.

use std::path::Path;

/// Crates that are never the user's, wherever their sources are.
#[cfg(stacks)]
const LIBRARIES: [&str; 12] = [
    "std",
    "core",
    "alloc",
    "test",
    "__rustc",
    "panic_abort",
    "panic_unwind",
    "hashbrown",
    "lock_api",
    "tokio",
    "peer",
    "peer_runtime",
];

/// The folders of this crate, and of what cargo clones.
const FOLDERS: [&str; 2] = ["/peer-runtime/src/", "/git/checkouts/"];

/// The folders of the standard library, of tokio, and of what cargo downloads. A workspace may use these names, too.
const FOLDERS_OUTSIDE: [&str; 7] = [
    "/library/std/",
    "/library/core/",
    "/library/alloc/",
    "/library/test/",
    "/rust/deps/",
    "/tokio/src/",
    "/registry/src/",
];

/// A frame of a stack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StackFrame {
    /// The path of the function.
    pub(crate) function: String,
    /// `file:line`, and `:column` if it is known. Relative for a file of the user's workspace.
    pub(crate) location: Option<String>,
    is_user: bool,
}

impl StackFrame {
    /// A frame with a source location. `root` is the directory in which the program's `main` was compiled, or empty.
    pub(crate) fn at(function: String, location: &str, root: &str) -> Self {
        let file = location.rfind(".rs:").map_or(location, |end| &location[..end + ".rs".len()]);
        let is_users = is_users_file(file, root);
        let location = below(location, root).filter(|_| is_users).unwrap_or(location);
        Self { is_user: is_users && !is_generated(&function), function, location: Some(location.to_owned()) }
    }

    /// A frame of a program without line tables. The crate of the function decides.
    #[cfg(stacks)]
    pub(crate) fn named(function: String, is_dependency: impl Fn(&str) -> bool) -> Self {
        let path = function.trim_start_matches(['<', '&']).trim_start_matches("mut ");
        // In `<T as kv::Store>::put`, the trait has the crate.
        let name = path.split_once("::").and_then(|(first, _)| first.rsplit([' ', '[', '(']).next());
        let is_user = name.is_some_and(|name| !LIBRARIES.contains(&name) && !is_dependency(name));
        Self { is_user: is_user && !is_generated(&function), function, location: None }
    }

    /// A frame that is not the user's.
    pub(crate) fn of_library(function: String) -> Self {
        Self { function, location: None, is_user: false }
    }

    pub(crate) fn is_of_user(&self) -> bool {
        self.is_user
    }

    /// Whether it is the function with the path `name`, or a closure in it.
    #[cfg(stacks)]
    pub(crate) fn is_part_of(&self, name: &str) -> bool {
        // With line tables only, an inlined function has no path.
        let is_inlined = !self.function.contains("::") && name.rsplit("::").next() == Some(&self.function);
        self.is_user && is_inlined
            || self.function.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    }
}

/// Whether a function comes from this crate. Code of its macros has the location of their attribute.
fn is_generated(function: &str) -> bool {
    function.contains("::_::ENTRY")
        || ["peer_runtime::", "<peer_runtime::", "peer::"].iter().any(|own| function.starts_with(own))
}

/// Whether a source file is the user's: Rust that is not downloaded, vendored or generated. The package in `root` is the
/// user's even if cargo downloaded it.
pub(crate) fn is_users_file(file: &str, root: &str) -> bool {
    let path = format!("/{}", below(file, root).unwrap_or(file).trim_start_matches('/'));
    let is_outside = below(file, root).is_none() && (file.starts_with('/') || file.starts_with("library/"));
    let is_built = path.split_once("/build/").is_some_and(|(_, rest)| rest.split('/').nth(1) == Some("out"));
    let is_vendored = || {
        let mut folders = Path::new(file).ancestors().skip(1).take_while(|folder| *folder != Path::new(root));
        path.starts_with("/vendor/") || folders.any(|folder| folder.join(".cargo-checksum.json").exists())
    };
    path.ends_with(".rs")
        && !path.starts_with("/rustc/")
        && !FOLDERS.iter().any(|folder| path.contains(folder))
        && !path.match_indices("/src/").any(|(at, _)| released_package(&path[..at]).is_some())
        && !FOLDERS_OUTSIDE.iter().any(|folder| is_outside && path.contains(folder))
        && !is_built
        && !is_vendored()
}

/// The name of the package in a folder such as `deps/tokio-1.38.0`. `--remap-path-prefix` leaves this part.
pub(crate) fn released_package(folder: &str) -> Option<&str> {
    let folder = folder.rsplit('/').next()?;
    let is_version =
        |text: &str| text.splitn(3, '.').take_while(|part| part.starts_with(|c: char| c.is_ascii_digit())).count() == 3;
    folder.match_indices('-').find(|(at, _)| is_version(&folder[at + 1..])).map(|(at, _)| &folder[..at])
}

fn below<'a>(path: &'a str, root: &str) -> Option<&'a str> {
    path.strip_prefix(root).filter(|_| !root.is_empty())?.strip_prefix('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_recognised_wherever_they_lie() {
        for file in [
            "/rustc/1/library/std/src/time.rs",
            "library/core/src/option.rs",
            "/kv/.cargo/registry/src/index/axum-0.8.0/src/serve.rs",
            "/cargo/git/checkouts/raft-1f/2e/src/lib.rs",
            "/kv/vendor/axum/src/serve.rs",
            "remapped/md-5-0.10.0-rc.1/src/lib.rs",
            "/src/peer/peer-runtime/src/os/crash.rs",
            "/kv/target/debug/build/kv-1f/out/kv.rs",
            "/kv/native/hash.c",
        ] {
            assert!(!is_users_file(file, "/kv"), "{file}");
        }
        for file in [
            "/kv/src/vendor/mod.rs",
            "/kv/registry/src/lib.rs",
            "crates/registry/src/lib.rs",
            "/kv/library/core/src/lib.rs",
            "/common/src/lib.rs",
            "tests/kv.rs",
        ] {
            assert!(is_users_file(file, "/kv"), "{file}");
        }
    }

    #[test]
    fn an_installed_program_is_the_users() {
        let root = "/cargo/registry/src/index/mini-redis-0.4.1";
        let frame = StackFrame::at("mini_redis::db::Db::set".to_owned(), &format!("{root}/src/db.rs:170:24"), root);
        assert_eq!((frame.is_of_user(), frame.location.as_deref()), (true, Some("src/db.rs:170:24")));
    }

    #[test]
    fn a_vendored_package_is_recognised_by_its_checksums() {
        let root = std::env::temp_dir().join(format!("peer-vendored-{}", std::process::id()));
        std::fs::create_dir_all(root.join("third/axum")).unwrap();
        let is_users = || is_users_file(root.join("third/axum/src/lib.rs").to_str().unwrap(), root.to_str().unwrap());
        assert!(is_users());
        std::fs::write(root.join("third/axum/.cargo-checksum.json"), "{}").unwrap();
        assert!(!is_users());
        std::fs::remove_dir_all(root).unwrap();
    }
}
