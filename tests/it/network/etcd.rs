//! A member of etcd that is cut off.

use std::path::PathBuf;

use peer::prelude::*;
use peer::{Member, Net};
use support::installed::installed_by;
use support::{DEADLINE, Ran, command, run, until};

pub(crate) const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// Returns the path of `etcd` or `etcdctl`. If it is missing, the test is ignored.
pub(crate) fn etcd_program(name: &str) -> PathBuf {
    installed_by(name, "micromamba install -c conda-forge etcd")
}

pub(crate) fn member_arguments(node: &Member) -> Vec<String> {
    let cluster: Vec<_> = node
        .all()
        .map(|member| format!("m{}=http://{}", member.rank(), member.addr(PEER_PORT)))
        .collect();
    let peer_address = node.addr(PEER_PORT);
    let client_address = node.addr(CLIENT_PORT);
    vec![
        format!("--name=m{}", node.rank()),
        format!("--initial-cluster={}", cluster.join(",")),
        format!("--listen-peer-urls=http://{peer_address}"),
        format!("--initial-advertise-peer-urls=http://{peer_address}"),
        format!("--listen-client-urls=http://{client_address}"),
        format!("--advertise-client-urls=http://{client_address}"),
    ]
}

fn etcdctl(node: &Peer, args: &[&str]) -> Ran {
    let endpoint = format!("--endpoints={}", node.addr(CLIENT_PORT));
    run(command(etcd_program("etcdctl"))
        .env("NO_PROXY", "*")
        .args([&endpoint, "--command-timeout=1s"])
        .args(args))
}

#[peer_test(
    nodes = 3,
    network,
    own_dirs,
    program = |_| etcd_program("etcd"),
    args = |node| member_arguments(node),
    ready = Ready::Tcp(CLIENT_PORT),
    wait_boot = WaitBoot::For(DEADLINE),
    timetrap = "3m"
)]
async fn only_a_serializable_read_is_stale(nodes: Nodes, net: Net) -> peer::Result {
    const LINEARIZABLE: &str = "--consistency=l";
    const SERIALIZABLE: &str = "--consistency=s";
    let get = |consistency| {
        etcdctl(
            &nodes[0],
            &["get", "colour", "--print-value-only", consistency],
        )
    };
    let put = |value| etcdctl(&nodes[1], &["put", "colour", value]);

    until("a leader", async || put("old").code == Some(0)).await;
    until("the first value", async || {
        get(LINEARIZABLE).stdout == "old\n"
    })
    .await;

    net.isolate(&nodes[0]).await?;
    until("a majority", async || put("new").code == Some(0)).await;
    until("a stale read", async || get(SERIALIZABLE).stdout == "old\n").await;
    let linearizable = get(LINEARIZABLE);
    assert_ne!(linearizable.code, Some(0), "{}", linearizable.text());
    assert_eq!(linearizable.stdout, "");

    net.heal().await?;
    net.reset(&nodes[0], &nodes).await?;
    until("the second value", async || {
        get(LINEARIZABLE).stdout == "new\n"
    })
    .await;

    // In an orderly stop, the leader would wait for a successor.
    for node in &nodes {
        node.kill().await?;
    }
    Ok(())
}
