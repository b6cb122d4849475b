//! The machine's HTTP proxy, which cannot reach a test network and cannot be reached from one.

use std::net::Ipv4Addr;

use peer_switch::subnet::Subnet;

/// The variables from which HTTP clients take their proxy.
pub(super) const PROXY_VARIABLES: [&str; 6] = [
    "http_proxy",
    "https_proxy",
    "all_proxy",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
];

/// The variables that list the addresses for which a client uses no proxy.
const EXCEPTION_VARIABLES: [&str; 2] = ["no_proxy", "NO_PROXY"];

/// Returns a line for a report if the test's own HTTP clients would send their requests for
/// `subnet` to a proxy. `read` returns the value of an environment variable.
///
/// The test's environment is not changed instead, because other threads may be reading it.
pub(super) fn describe_proxy(
    subnet: Subnet,
    read: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let is_set = |name: &&str| read(name).is_some_and(|value| !value.is_empty());
    let proxy = PROXY_VARIABLES.into_iter().find(is_set)?;

    // Clients disagree on which spelling wins, so each one that is set needs the exception.
    let mut lists: Vec<&str> = EXCEPTION_VARIABLES.into_iter().filter(is_set).collect();
    if lists.is_empty() {
        lists.push("NO_PROXY");
    }
    lists.retain(|name| {
        let list = read(name).unwrap_or_default();
        !list.split(',').any(|entry| covers(entry.trim(), subnet))
    });
    if lists.is_empty() {
        return None;
    }

    Some(format!(
        "`{proxy}` is set, so an HTTP client in the test may send its requests to a proxy instead \
         of the nodes; add `198.19.0.0/16` to `{}`",
        lists.join("` and `")
    ))
}

/// Whether an entry of `NO_PROXY` includes all addresses of the subnet.
fn covers(entry: &str, subnet: Subnet) -> bool {
    if entry == "*" {
        return true;
    }
    let Some((address, prefix)) = entry.split_once('/') else {
        return false;
    };
    let (Ok(address), Ok(prefix)) = (address.parse::<Ipv4Addr>(), prefix.parse::<u32>()) else {
        return false;
    };

    let equal_bits = (address.to_bits() ^ subnet.ip(0).to_bits()).leading_zeros();
    prefix <= 24 && prefix <= equal_bits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(variables: &[(&str, &str)]) -> Option<String> {
        describe_proxy(Subnet(7), |wanted| {
            let (_, value) = variables.iter().find(|(name, _)| *name == wanted)?;
            Some((*value).to_owned())
        })
    }

    #[test]
    fn no_proxy_is_named_if_none_is_set() {
        assert_eq!(describe(&[]), None);
        assert_eq!(describe(&[("http_proxy", "")]), None);
    }

    #[test]
    fn only_an_exception_for_the_whole_subnet_counts() {
        let with_exceptions = |list| describe(&[("http_proxy", "p"), ("NO_PROXY", list)]);

        for list in [
            "*",
            "localhost, 198.19.0.0/16",
            "198.18.0.0/15",
            "0.0.0.0/0",
        ] {
            assert_eq!(with_exceptions(list), None, "{list}");
        }
        for list in ["", "localhost", "198.19.8.0/24", "198.19.7.0/30", "::/0"] {
            assert!(with_exceptions(list).is_some(), "{list}");
        }
    }

    #[test]
    fn the_spelling_that_lacks_the_exception_is_named() {
        let variables = [("ALL_PROXY", "p"), ("NO_PROXY", "*"), ("no_proxy", "a")];
        let line = describe(&variables).unwrap();
        assert!(line.starts_with("`ALL_PROXY`"), "{line}");
        assert!(line.ends_with("to `no_proxy`"), "{line}");
    }
}
