//! Finds flags in the user's arguments for a launcher, such as `docker` or `srun`.

use peer_node::diag::error::Error;

use crate::options::Host;

/// Returns the values of the flags with any of these names, in the forms `--name=V`, `--name V`,
/// `-nV` and `-n V`. For a flag that takes no value, the next argument is returned as its value.
pub(super) fn values<'a>(host: &'a Host, names: &[&str]) -> Vec<&'a str> {
    (0..host.args.len())
        .filter_map(|index| names.iter().find_map(|name| value_at(host, index, name)))
        .collect()
}

/// Returns the value of the flag `name`, if the argument at `index` is that flag.
fn value_at<'a>(host: &'a Host, index: usize, name: &str) -> Option<&'a str> {
    let rest = arg_at(host, index).strip_prefix(name)?;
    if rest.is_empty() {
        return Some(arg_at(host, index + 1));
    }
    if let Some(value) = rest.strip_prefix('=') {
        return Some(value);
    }

    // `-nV` has its value attached, but `--network` is another flag than `--net`.
    let is_short_flag = !name.starts_with("--");
    is_short_flag.then_some(rest)
}

/// Returns an empty string if the argument is missing or is not UTF-8.
fn arg_at(host: &Host, index: usize) -> &str {
    host.args
        .get(index)
        .and_then(|arg| arg.to_str())
        .unwrap_or_default()
}

pub(super) fn has_any(host: &Host, names: &[&str]) -> bool {
    !values(host, names).is_empty()
}

/// Returns an error that names the flag if the user's arguments contain any of these flags.
pub(super) fn refuse(host: &Host, names: &[&str], reason: &str) -> Result<(), Error> {
    for name in names {
        if has_any(host, &[name]) {
            let problem = format!("remove `{name}`: {reason}");
            return Err(Error::option("on", host, problem));
        }
    }
    Ok(())
}
