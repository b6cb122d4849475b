//! The environment of an Erlang node: that of this process, with changes.

use std::ffi::OsString;

use crate::api::options::EnvValue;

/// The value that the node sees.
pub(crate) fn variable(changes: &[(OsString, EnvValue)], name: &str) -> Option<OsString> {
    match changes.iter().rfind(|(changed, _)| changed == name) {
        Some((_, EnvValue::Set(value))) => Some(value.clone()),
        Some(_) => None,
        None => std::env::var_os(name),
    }
}
