//! Nodes and programs inside a network.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net as unix;
use std::path::PathBuf;

use peer::Net;
use peer::prelude::*;
use serde::{Deserialize, Serialize};
use support::traffic::{ECHO_PORT, probe_and_heal, request_echo, start_servers};
use support::{DEADLINE, SHORT, command, run, says, until, wording};

/// What a node knows about itself.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Identity {
    /// The address of its port 1.
    address: SocketAddr,
    arguments: Vec<OsString>,
    directory: PathBuf,
}

#[remote]
fn identity() -> Identity {
    Identity {
        address: peer::node::addr(1),
        arguments: peer::node::args(),
        directory: std::env::current_dir().unwrap(),
    }
}

#[remote]
fn listen(address: String) {
    std::mem::forget(TcpListener::bind(address).unwrap());
}

#[remote]
fn read_file(file: String) -> String {
    std::fs::read_to_string(file).unwrap()
}

#[remote]
async fn start_another() -> String {
    ct_peer!().await.unwrap().node()
}

#[peer_test(nodes = 2, network, everywhere)]
async fn a_body_runs_everywhere(_rank: Rank) -> peer::Result {
    let _same_port = TcpListener::bind("0.0.0.0:7000")?;
    Ok(barrier("bound").await?)
}

#[peer_test(nodes = 2, network, each = start_servers, own_dirs, ports = ["raft"],
    args = |node| [node.addr(node.port("raft"))])]
async fn each_node_knows_its_address_name_and_directory(nodes: Nodes) -> peer::Result {
    for (number, node) in (1..).zip(&nodes) {
        let own = node.call(identity, ()).await?;
        let raft_address = node.addr(node.port("raft")).to_string();
        assert_eq!(own.address, node.addr(1));
        assert_eq!(own.arguments, [raft_address.as_str()]);
        assert_eq!(own.directory, node.priv_dir()?.canonicalize()?);
        assert_eq!(node.node(), format!("{}@n{number}", node.name()));
    }
    assert_ne!(nodes[0].ip(), nodes[1].ip());

    nodes[0]
        .call(request_echo, (format!("n2:{ECHO_PORT}"), 1))
        .await??;

    let child = nodes[0].call(start_another, ()).timeout(DEADLINE).await?;
    assert!(
        child.ends_with("@n1"),
        "{child} should be on the host of its origin"
    );
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_node_has_no_route_out_and_no_privilege(nodes: Nodes) -> peer::Result {
    let routes = nodes[0]
        .call(read_file, ("/proc/net/route".into(),))
        .await?;
    let masks: Vec<_> = routes
        .lines()
        .skip(1)
        .map(|route| route.split_whitespace().nth(7).unwrap())
        .collect();
    assert_eq!(masks, ["00FFFFFF", "000000E0"], "its subnet, and multicast");

    let outside = TcpListener::bind("127.0.0.1:0")?;
    let address = outside.local_addr()?.to_string();
    let echo = nodes[0].call(request_echo, (address, 0)).await?;
    assert!(echo.is_err(), "it has reached the loopback of the test");

    let status = nodes[0]
        .call(read_file, ("/proc/self/status".into(),))
        .await?;
    says(status, &["CapEff:\t0000000000000000"]);
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn address_and_cuts_outlast_a_restart(nodes: Nodes, net: Net) -> peer::Result {
    let before = nodes[0].call(identity, ()).await?;
    net.isolate(&nodes[0]).await?;
    nodes[0].pause().await?;
    nodes[0].kill().await?;
    nodes[0].restart().await?;
    assert_eq!(nodes[0].call(identity, ()).await?, before);

    let later = ct_peer!().await?;
    start_servers(later.clone(), 2).await?;
    let all = [nodes[0].clone(), nodes[1].clone(), later];
    assert_eq!(probe_and_heal(&net, &all).await?, ["", "2", "1"]);
    Ok(())
}

#[peer_test(network)]
async fn readiness_is_checked_at_the_endpoint(net: Net) -> peer::Result {
    let endpoint = net.reserve()?;
    let node = ct_peer!({ network: endpoint }).await?;
    assert_eq!(net.endpoint(&node)?, endpoint);
    let program_at_endpoint = || {
        StartOptions::new()
            .program(("sleep", ["600"]))
            .network(endpoint)
    };

    // Only the second run of this probe succeeds.
    let probe = Ready::Probe(("sh", ["-c", "test $(uname -n) = n1 && ! mkdir probed"]));
    ct_peer!(program_at_endpoint().own_dir(true).ready(probe)).await?;

    node.call(listen, ("0.0.0.0:7000".into(),)).await?;
    let already_listens = format!("{} {endpoint}:7000", wording::ALREADY_LISTENS);
    let connects = Ready::CheckIp(async |ip| tokio::net::TcpStream::connect((ip, 7000)).await);
    for (ready, expected) in [
        (Ready::Tcp(7000), already_listens.as_str()),
        (Ready::Http("localhost:7000"), &already_listens),
        (connects, wording::EARLIER_SERVER),
        (Ready::Http("n1:7000"), "write `localhost`"),
        (Ready::Unix("@db"), "an abstract socket in a `network`"),
    ] {
        let start = ct_peer!(program_at_endpoint().ready(ready));
        says(start.await.unwrap_err(), &[expected]);
    }

    node.call(listen, ("127.0.0.1:7001".into(),)).await?;
    // A busy machine may not get to a check within the limit.
    until("the hint", async || {
        let options = program_at_endpoint()
            .ready(Ready::Tcp(7001))
            .wait_boot(WaitBoot::For(SHORT));
        let error = ct_peer!(options).await.unwrap_err();
        error.to_string().contains("make it listen on 0.0.0.0:7001")
    })
    .await;
    Ok(())
}

#[peer_test(nodes = 1, network, own_dirs)]
async fn other_options_keep_the_address(nodes: Nodes, net: Net) -> peer::Result {
    let old = &nodes[0];
    let before = old.call(identity, ()).await?;
    for (options, option) in [
        (StartOptions::new().network(net.reserve()?), "`network:"),
        (StartOptions::new().network(None), "`network:"),
        (
            StartOptions::new().connection(Connection::Tcp(0)),
            "`connection:",
        ),
    ] {
        says(old.restart_with(options).await.unwrap_err(), &[option]);
    }

    old.restart_with(["--join"]).await?;
    let expected = Identity {
        arguments: vec!["--join".into()],
        ..before
    };
    assert_eq!(old.call(identity, ()).await?, expected);

    old.stop().await?;
    let new = ct_peer!(old.options().clone()).await?;
    assert_eq!(new.call(identity, ()).await?, expected);
    Ok(())
}

#[remote]
fn list_directory(directory: String) -> BTreeSet<String> {
    std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}

#[peer_test(nodes = 2, network)]
async fn sysfs_shows_the_interfaces_of_the_node(nodes: Nodes) -> peer::Result {
    let mount = run(command("unshare").args(["-Urnm", "mount", "-rt", "sysfs", "none", "/sys"]));
    if !mount.text().trim().is_empty() {
        skip("this container does not allow mounting sysfs");
    }

    let mut links = Vec::new();
    for node in &nodes {
        let attribute = |name| node.call(read_file, (format!("/sys/class/net/eth0/{name}"),));
        assert_eq!(attribute("address").await?, "02:00:00:00:00:01\n");
        links.push(attribute("iflink").await?);

        // The mounts below `/sys` are still visible.
        let cgroups = node
            .call(list_directory, ("/sys/fs/cgroup".into(),))
            .await?;
        assert_eq!(cgroups, list_directory("/sys/fs/cgroup".into()));
    }
    assert_ne!(links[0], links[1], "each node has its own interface");
    Ok(())
}

#[remote]
fn listen_on_unix_sockets() {
    let name = unix::SocketAddr::from_abstract_name(peer::node::name()).unwrap();
    std::mem::forget([
        unix::UnixListener::bind("socket").unwrap(),
        unix::UnixListener::bind_addr(&name).unwrap(),
    ]);
}

#[peer_test(nodes = 1, network, own_dirs)]
async fn only_a_unix_socket_with_a_path_is_reachable_even_in_a_cut(
    nodes: Nodes,
    net: Net,
) -> peer::Result {
    nodes[0].call(listen_on_unix_sockets, ()).await?;
    let abstract_name = unix::SocketAddr::from_abstract_name(nodes[0].node())?;
    assert!(unix::UnixStream::connect_addr(&abstract_name).is_err());

    net.cut(net.client(), &nodes[0]).await?;
    assert!(TcpStream::connect_timeout(&nodes[0].addr(ECHO_PORT), SHORT).is_err());
    unix::UnixStream::connect(nodes[0].priv_dir()?.join("socket"))?;
    Ok(())
}

#[peer_test(nodes = 1, network, keep_children, strict)]
async fn a_kept_child_holds_its_port_over_a_restart(nodes: Nodes) -> peer::Result {
    #[remote]
    fn pass_listener_to_child() -> peer::Result {
        let listener = TcpListener::bind(("0.0.0.0", 7100))?;
        std::process::Command::new("sleep")
            .arg("1000")
            .stdin(std::os::fd::OwnedFd::from(listener))
            .spawn()?;
        Ok(())
    }

    nodes[0].call(pass_listener_to_child, ()).await?;
    nodes[0].restart().await?;
    let error = nodes[0].call(pass_listener_to_child, ()).await.unwrap_err();
    says(error, &["in use"]);
    Ok(())
}
