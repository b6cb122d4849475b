//! The environment of an Erlang node, which is this process's environment with the configured
//! changes applied.

use std::ffi::OsString;

use crate::options::EnvValue;

/// Returns the value that the environment variable `name` will have in the node.
pub(crate) fn node_env_var(changes: &[(OsString, EnvValue)], name: &str) -> Option<OsString> {
    match changes.iter().rfind(|(changed, _)| changed == name) {
        Some((_, EnvValue::Set(value))) => Some(value.clone()),
        Some((_, EnvValue::Remove)) => None,
        None => std::env::var_os(name),
    }
}
