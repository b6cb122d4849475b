//! Recognises this library's own functions and types by their paths, in stacks and in debug
//! information.

/// The crates of this library whose code runs in a node or a test, each with its top-level modules.
/// An empty list matches all modules.
///
/// Modules are listed where the crate name is not enough, since a user's own crate may also be
/// named `peer-node`.
///
/// In a server that was built with an earlier release, all modules are in `peer_runtime`. Their
/// paths within the crate are the same.
const CRATES: &[(&str, &[&str])] = &[
    ("peer_base", &["diag", "os", "text", "util"]),
    ("peer_clock", &[]),
    ("peer_disk", &[]),
    ("peer_etf", &[]),
    ("peer_history", &[]),
    ("peer_inspect", &[]),
    ("peer_keeper", &[]),
    (
        "peer_node",
        &["api", "diag", "distribution", "node", "protocol", "term"],
    ),
    ("peer_report", &[]),
    ("peer_harness", &[]),
    ("peer_faults", &[]),
    ("peer_runtime", &[]),
    ("peer_seccomp", &[]),
    ("peer_switch", &[]),
];

/// The `module` for [`starts_with`] and [`mentions`] that matches all of this library.
pub const ANY_MODULE: &str = "";

/// The module that runs the origin's closures in a node, on a thread or in a task.
pub const CLOSURE_MODULE: &str = "node::closure::";

/// The function that drops an object in a node, after the test has dropped its last handle.
pub const DESTRUCTOR_RUNNER: &str = "node::objects::run_destructor";

/// Whether `path_in_crate`, the path of an item or of a file, is in a module of this library.
fn is_own_module(crate_name: &str, path_in_crate: &str) -> bool {
    let module = path_in_crate
        .split([':', '/', '.'])
        .next()
        .unwrap_or_default();
    CRATES.iter().any(|(name, modules)| {
        *name == crate_name && (modules.is_empty() || modules.contains(&module))
    })
}

/// Whether a source file belongs to this library.
pub(crate) fn is_own_file(path: &str) -> bool {
    let Some((package_folder, path_in_crate)) = path.rsplit_once("/src/") else {
        return false;
    };
    let package = package_folder.rsplit('/').next().unwrap_or_default();
    is_own_module(&package.replace('-', "_"), path_in_crate)
}

/// Whether `path`, such as `peer_node::node::serve`, begins with one of this library's crates,
/// followed by `module`.
pub fn starts_with(path: &str, module: &str) -> bool {
    path.split_once("::").is_some_and(|(crate_name, rest)| {
        is_own_module(crate_name, rest) && rest.starts_with(module)
    })
}

/// Like [`starts_with`], but at any position, such as in a generic argument or in
/// `<T as Trait>::method`.
pub fn mentions(path: &str, module: &str) -> bool {
    let begins_path = |offset: usize| {
        !path[..offset].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == ':')
    };
    path.match_indices("peer_")
        .any(|(offset, _)| begins_path(offset) && starts_with(&path[offset..], module))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_found_in_the_crates_of_all_releases() {
        assert!(mentions("peer_node::node::lead::Lead::wait", "node::lead"));
        assert!(mentions(
            "<peer_runtime::node::lead::Lead as core::ops::Drop>::drop",
            "node::lead"
        ));
        assert!(!mentions("peer_node::node::serve::serve", "node::lead"));
    }

    #[test]
    fn every_module_of_this_crate_is_ours() {
        let modules: Vec<_> = include_str!("../lib.rs")
            .lines()
            .filter_map(|line| line.strip_prefix("pub mod ")?.strip_suffix(';'))
            .collect();
        assert!(!modules.is_empty());

        for module in modules {
            let file = format!("/peer/crates/peer-base/src/{module}.rs");
            assert!(is_own_file(&file), "{file}");
        }
    }

    #[test]
    fn similar_names_of_a_user_are_not_ours() {
        for path in [
            "my_peer_node::node::lead",
            "p2p::peer_node::node::lead",
            "peer_nodes::node::lead",
            "peer_node::main",
        ] {
            assert!(!mentions(path, ANY_MODULE), "{path}");
        }
        assert!(
            !is_own_file("/p2p/peer-node/src/main.rs")
                && is_own_file("/peer/peer-node/src/node/serve.rs")
        );
    }
}
