//! Finds the ports and addresses of nodes in a text.
//!
//! A client's error names its server by an address, which tells the reader of a report little. If
//! the nodes `a` and `b` run on this machine with the ports 5000 and 28907:
//!
//! ```text
//! cannot reach localhost:5000      `a`
//! lost 28907                       `b`
//! the request took 5000 ms         no node: a low number alone need not be a port
//! 127.0.0.1 is down                no node: both nodes have this address
//! ```

use std::net::{IpAddr, SocketAddr};

use peer_base::diag::node_id::NodeId;
use serde::{Deserialize, Serialize};

use crate::facts::node_status::{NodeStatus, Port};

/// The maximum number of addresses that are explained for one text.
const MAX_ADDRESSES: usize = 3;
/// A lower number is taken for a port only in an address, or after the word `port`.
const MIN_BARE_PORT: u16 = 10_000;

/// A port or an IP address in a text, and the node that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddress {
    /// The address as the text has it.
    pub text: String,
    pub node: NodeId,
    pub port: Option<u16>,
    /// The name under which the test has declared the port.
    pub port_name: Option<String>,
}

/// The IP address and the port that a word states. At least one of them is present.
#[derive(Clone, Copy)]
struct Endpoint {
    ip: Option<IpAddr>,
    port: Option<u16>,
}

/// Returns the addresses in `text` that belong to exactly one node.
pub(super) fn find(text: &str, nodes: &[NodeStatus]) -> Vec<NodeAddress> {
    let words = text
        .split(|c: char| !c.is_alphanumeric() && !".:[]".contains(c))
        .map(|word| word.trim_matches(['.', ':']))
        .filter(|word| !word.is_empty());

    let mut addresses: Vec<NodeAddress> = Vec::new();
    let mut previous_word = "";
    for word in words {
        if let Some(endpoint) = parse_endpoint(word, previous_word)
            && let Some(node) = find_owner(endpoint, nodes)
        {
            let is_repeated = addresses
                .iter()
                .any(|earlier| earlier.node == node.id && earlier.port == endpoint.port);
            if !is_repeated {
                addresses.push(NodeAddress {
                    text: word.to_owned(),
                    node: node.id.clone(),
                    port: endpoint.port,
                    port_name: find_port(node, endpoint).and_then(|port| port.name),
                });
            }
        }

        if addresses.len() == MAX_ADDRESSES {
            break;
        }
        previous_word = word;
    }
    addresses
}

/// Parses a word such as `10.0.0.1:80`, `10.0.0.1`, `localhost:80` or `28907`.
fn parse_endpoint(word: &str, previous_word: &str) -> Option<Endpoint> {
    if let Ok(address) = word.parse::<SocketAddr>() {
        return Some(Endpoint {
            ip: Some(address.ip()),
            port: Some(address.port()),
        });
    }
    if let Ok(ip) = word.parse() {
        return Some(Endpoint {
            ip: Some(ip),
            port: None,
        });
    }

    let (host, number) = word.rsplit_once(':').unwrap_or(("", word));
    let number: u16 = number.parse().ok()?;
    let is_port = number >= MIN_BARE_PORT
        || host == "localhost"
        || previous_word.eq_ignore_ascii_case("port");
    is_port.then_some(Endpoint {
        ip: None,
        port: Some(number),
    })
}

/// Returns the node that `endpoint` belongs to, if there is exactly one.
fn find_owner(endpoint: Endpoint, nodes: &[NodeStatus]) -> Option<&NodeStatus> {
    // All nodes on this machine share the loopback and the unspecified addresses.
    let distinctive_ip = endpoint
        .ip
        .filter(|ip| !ip.is_loopback() && !ip.is_unspecified());

    let mut owners: Vec<&NodeStatus> = nodes.iter().collect();
    if let Some(ip) = distinctive_ip {
        owners.retain(|node| node.ip == Some(ip));
    }

    // If the IP address identifies a node, the port need not be one that the node is known to have.
    let is_identified_by_ip = distinctive_ip.is_some() && owners.len() == 1;
    if !is_identified_by_ip {
        owners.retain(|node| find_port(node, endpoint).is_some());
    }

    match owners[..] {
        [owner] => Some(owner),
        _ => None,
    }
}

/// Returns the port of `node` that `endpoint` names.
fn find_port(node: &NodeStatus, endpoint: Endpoint) -> Option<Port> {
    let number = endpoint.port?;
    node.all_ports().find(|port| port.number == number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the owner of each address in `text`, and whether its port has a name. `addresses`
    /// has the IP address and the port of the nodes `a` and `b`.
    fn owners(text: &str, addresses: [(&str, u16); 2]) -> Vec<String> {
        let mut nodes = Vec::new();
        for (name, (ip, number)) in ["a", "b"].into_iter().zip(addresses) {
            let port = Port {
                number,
                name: Some("rpc".to_owned()),
            };
            nodes.push(NodeStatus {
                ip: ip.parse().ok(),
                ports: vec![port],
                ..NodeStatus::new(NodeId::named(name))
            });
        }

        find(text, &nodes)
            .iter()
            .map(|address| format!("{} {}", address.node.name, address.port_name.is_some()))
            .collect()
    }

    #[test]
    fn on_one_machine_the_port_names_the_node() {
        let owners_in = |text| owners(text, [("127.0.0.1", 5000), ("127.0.0.1", 28907)]);
        assert_eq!(
            owners_in("lost port=28907, http://localhost:5000/a and [::1]:28907."),
            ["b true", "a true"]
        );
        assert_eq!(owners_in("\"port\": 5000"), ["a true"]);
        assert!(
            owners_in("127.0.0.1 took 5000 ms, or 1.28907 s, at 127.0.0.1:7 and 10.0.0.9:28907")
                .is_empty()
        );
    }

    #[test]
    fn in_a_network_the_address_names_the_node() {
        let owners_in = |text| owners(text, [("10.0.0.1", 28907), ("10.0.0.2", 28907)]);
        assert_eq!(
            owners_in("10.0.0.2:28907 has no route to 10.0.0.1"),
            ["b true", "a false"]
        );
        assert!(owners_in("port 28907").is_empty());
    }
}
