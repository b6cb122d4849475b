//! Nodes and programs inside a network.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net as unix;
use std::path::PathBuf;

use peer::Net;
use peer::prelude::*;
use support::*;

use support::traffic::*;

#[remote]
fn identity() -> (String, Vec<std::ffi::OsString>, PathBuf) {
    (
        peer::node::addr(1).to_string(),
        peer::node::args(),
        std::env::current_dir().unwrap(),
    )
}

#[remote]
fn listen(address: String) {
    std::mem::forget(TcpListener::bind(address).unwrap());
}

#[remote]
fn read(file: String) -> String {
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

#[peer_test(nodes = 2, network, each = serving, own_dirs, ports = ["raft"],
    args = |node| [node.addr(node.port("raft"))])]
async fn each_node_knows_its_address_name_and_directory(nodes: Nodes) -> peer::Result {
    for (number, node) in (1..).zip(&nodes) {
        let (address, args, directory) = node.call(identity, ()).await?;
        assert_eq!(address, node.addr(1).to_string());
        assert_eq!(args, [&*node.addr(node.port("raft")).to_string()]);
        assert_eq!(directory, node.priv_dir()?.canonicalize()?);
        assert_eq!(node.node(), format!("{}@n{number}", node.name()));
    }
    assert_ne!(nodes[0].ip(), nodes[1].ip());
    nodes[0].call(echo, (format!("n2:{ECHO}"), 1)).await??;
    assert!(
        nodes[0]
            .call(start_another, ())
            .timeout(DEADLINE)
            .await?
            .ends_with("@n1")
    );
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_node_has_no_route_out_and_no_privilege(nodes: Nodes) -> peer::Result {
    let routes = nodes[0].call(read, ("/proc/net/route".into(),)).await?;
    let masks: Vec<_> = routes
        .lines()
        .skip(1)
        .map(|route| route.split_whitespace().nth(7).unwrap())
        .collect();
    assert_eq!(masks, ["00FFFFFF", "000000E0"], "its subnet, and multicast");
    let outside = TcpListener::bind("127.0.0.1:0")?;
    assert!(
        nodes[0]
            .call(echo, (outside.local_addr()?.to_string(), 0))
            .await?
            .is_err()
    );
    says(
        nodes[0].call(read, ("/proc/self/status".into(),)).await?,
        &["CapEff:\t0000000000000000"],
    );
    Ok(())
}

#[peer_test(nodes = 2, network, each = serving)]
async fn address_and_cuts_outlast_a_restart(nodes: Nodes, net: Net) -> peer::Result {
    let before = nodes[0].call(identity, ()).await?;
    net.isolate(&nodes[0]).await?;
    nodes[0].pause().await?;
    nodes[0].kill().await?;
    nodes[0].restart().await?;
    assert_eq!(nodes[0].call(identity, ()).await?, before);
    let later = ct_peer!().await?;
    serving(later.clone(), 2).await?;
    assert_eq!(
        heard(&net, &[&nodes[..], &[later]].concat()).await?,
        ["", "2", "1"]
    );
    Ok(())
}

#[peer_test(network)]
async fn readiness_is_checked_at_the_endpoint(net: Net) -> peer::Result {
    let endpoint = net.reserve()?;
    let node = ct_peer!({ network: endpoint }).await?;
    assert_eq!(net.endpoint(&node)?, endpoint);
    let beside = || {
        StartOptions::new()
            .program(("sleep", ["600"]))
            .network(endpoint)
    };
    // Only its second run succeeds.
    let probe = "test $(uname -n) = n1 && ! mkdir probed";
    ct_peer!(
        beside()
            .own_dir(true)
            .ready(Ready::Probe(("sh", ["-c", probe])))
    )
    .await?;

    node.call(listen, ("0.0.0.0:7000".into(),)).await?;
    says(
        ct_peer!(beside().ready(Ready::Tcp(7000)))
            .await
            .unwrap_err(),
        &[&format!("{} {endpoint}:7000", wording::ALREADY_LISTENS)],
    );

    let connects = Ready::CheckIp(async |ip| tokio::net::TcpStream::connect((ip, 7000)).await);
    for (ready, said) in [
        (
            Ready::Http("localhost:7000"),
            &*format!("{} {endpoint}:7000", wording::ALREADY_LISTENS),
        ),
        (connects, wording::EARLIER_SERVER),
        (Ready::Http("n1:7000"), "write `localhost`"),
        (Ready::Unix("@db"), "an abstract socket in a `network`"),
    ] {
        says(ct_peer!(beside().ready(ready)).await.unwrap_err(), &[said]);
    }

    node.call(listen, ("127.0.0.1:7001".into(),)).await?;
    // A busy machine may not get to a check within the limit.
    until("the hint", async || {
        let start = ct_peer!(
            beside()
                .ready(Ready::Tcp(7001))
                .wait_boot(WaitBoot::For(SHORT))
        );
        start
            .await
            .unwrap_err()
            .to_string()
            .contains("make it listen on 0.0.0.0:7001")
    })
    .await;
    Ok(())
}

#[peer_test(nodes = 1, network, own_dirs)]
async fn other_options_keep_the_address(nodes: Nodes, net: Net) -> peer::Result {
    let old = &nodes[0];
    let (address, _, directory) = old.call(identity, ()).await?;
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
    let expected = (address, vec!["--join".into()], directory);
    assert_eq!(old.call(identity, ()).await?, expected);
    old.stop().await?;
    assert_eq!(
        ct_peer!(old.options().clone())
            .await?
            .call(identity, ())
            .await?,
        expected
    );
    Ok(())
}

#[remote]
fn list(directory: String) -> BTreeSet<String> {
    std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}

#[peer_test(nodes = 2, network)]
async fn sysfs_shows_the_interfaces_of_the_node(nodes: Nodes) -> peer::Result {
    if !run(command("unshare").args(["-Urnm", "mount", "-rt", "sysfs", "none", "/sys"]))
        .text()
        .trim()
        .is_empty()
    {
        skip("this container does not allow mounting sysfs");
    }
    let mut cables = BTreeSet::new();
    for node in &nodes {
        assert_eq!(
            node.call(read, ("/sys/class/net/eth0/address".into(),))
                .await?,
            "02:00:00:00:00:01\n"
        );
        assert!(
            cables.insert(
                node.call(read, ("/sys/class/net/eth0/iflink".into(),))
                    .await?
            )
        );
        assert_eq!(
            node.call(list, ("/sys/fs/cgroup".into(),)).await?,
            list("/sys/fs/cgroup".into())
        );
    }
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
    assert!(
        unix::UnixStream::connect_addr(&unix::SocketAddr::from_abstract_name(nodes[0].node())?)
            .is_err()
    );
    net.cut(net.client(), &nodes[0]).await?;
    assert!(std::net::TcpStream::connect_timeout(&nodes[0].addr(ECHO), SHORT).is_err());
    unix::UnixStream::connect(nodes[0].priv_dir()?.join("socket"))?;
    Ok(())
}
