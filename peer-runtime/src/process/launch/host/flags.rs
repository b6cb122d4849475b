//! Finds flags in the user's arguments for a launcher.

use crate::api::options::Host;

/// The values of a flag with one of these names: `--name=V`, `--name V`, `-nV` or `-n V`. The value of a switch is
/// whatever follows it.
pub(super) fn values<'a>(host: &'a Host, names: &[&str]) -> Vec<&'a str> {
    let word = |at: usize| host.args.get(at).and_then(|word| word.to_str()).unwrap_or_default();
    let value = |at: usize, name: &str| match word(at).strip_prefix(name)? {
        "" => Some(word(at + 1)),
        rest => rest.strip_prefix('=').or((!name.starts_with("--")).then_some(rest)),
    };
    (0..host.args.len()).filter_map(|at| names.iter().find_map(|name| value(at, name))).collect()
}

pub(super) fn has(host: &Host, names: &[&str]) -> bool {
    !values(host, names).is_empty()
}

/// Refuses each of these flags by its name.
pub(super) fn refuse(host: &Host, names: &[&str], why: &str) -> Result<(), String> {
    names.iter().find(|name| has(host, &[name])).map_or(Ok(()), |name| Err(format!("remove `{name}`: {why}")))
}
