//! Finds flags in the user's arguments for a launcher.

use peer_node::diag::error::Error;

use crate::options::Host;

/// Returns the values of the flags with any of these names, in the forms `--name=V`, `--name V`,
/// `-nV` and `-n V`. For a flag that takes no value, the next argument is returned as its value.
pub(super) fn values<'a>(host: &'a Host, names: &[&str]) -> Vec<&'a str> {
    let word = |at: usize| {
        host.args
            .get(at)
            .and_then(|word| word.to_str())
            .unwrap_or_default()
    };
    let value = |at: usize, name: &str| match word(at).strip_prefix(name)? {
        "" => Some(word(at + 1)),
        rest => rest
            .strip_prefix('=')
            .or((!name.starts_with("--")).then_some(rest)),
    };
    (0..host.args.len())
        .filter_map(|at| names.iter().find_map(|name| value(at, name)))
        .collect()
}

pub(super) fn has_any(host: &Host, names: &[&str]) -> bool {
    !values(host, names).is_empty()
}

/// Returns an error that names the flag if the user's arguments contain any of these flags.
pub(super) fn refuse(host: &Host, names: &[&str], why: &str) -> Result<(), Error> {
    names
        .iter()
        .find(|name| has_any(host, &[name]))
        .map_or(Ok(()), |name| {
            Err(Error::option("on", host, format!("remove `{name}`: {why}")))
        })
}
