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

/// Sets variables, unless `changes` already has them.
pub(crate) fn set_defaults(
    changes: &mut Vec<(OsString, EnvValue)>,
    variables: impl IntoIterator<Item = (impl Into<OsString>, impl Into<OsString>)>,
) {
    changes.splice(0..0, variables.into_iter().map(|(name, value)| (name.into(), EnvValue::Set(value.into()))));
}
