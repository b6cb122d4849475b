//! A member of etcd that is cut off.

use std::path::PathBuf;

use peer::prelude::*;
use peer::{Member, Net};
use support::*;

pub(crate) fn program(name: &str) -> PathBuf {
    installed::installed_by(name, "micromamba install -c conda-forge etcd")
}

pub(crate) fn arguments(node: &Member) -> Vec<String> {
    let members: Vec<_> = node
        .all()
        .map(|member| format!("m{}=http://{}", member.rank(), member.addr(2380)))
        .collect();
    vec![
        format!("--name=m{}", node.rank()),
        format!("--initial-cluster={}", members.join(",")),
        format!("--listen-peer-urls=http://{}", node.addr(2380)),
        format!("--initial-advertise-peer-urls=http://{}", node.addr(2380)),
        format!("--listen-client-urls=http://{}", node.addr(2379)),
        format!("--advertise-client-urls=http://{}", node.addr(2379)),
    ]
}

fn etcdctl(node: &Peer, args: &[&str]) -> Ran {
    let endpoint = format!("--endpoints={}", node.addr(2379));
    run(command(program("etcdctl"))
        .env("NO_PROXY", "*")
        .args([&endpoint, "--command-timeout=1s"])
        .args(args))
}

#[peer_test(
    nodes = 3,
    network,
    own_dirs,
    program = |_| program("etcd"),
    args = |node| arguments(node),
    ready = Ready::Tcp(2379),
    wait_boot = WaitBoot::For(DEADLINE),
    timetrap = "3m"
)]
async fn only_a_serializable_read_is_stale(nodes: Nodes, net: Net) -> peer::Result {
    let get = |consistency| {
        etcdctl(
            &nodes[0],
            &[
                "get",
                "colour",
                "--print-value-only",
                "--consistency",
                consistency,
            ],
        )
    };
    until("a leader", async || {
        etcdctl(&nodes[1], &["put", "colour", "old"]).code == Some(0)
    })
    .await;
    until("the first value", async || get("l").stdout == "old\n").await;

    net.isolate(&nodes[0]).await?;
    until("a majority", async || {
        etcdctl(&nodes[1], &["put", "colour", "new"]).code == Some(0)
    })
    .await;
    until("a stale read", async || get("s").stdout == "old\n").await;
    let linearizable = get("l");
    assert!(
        linearizable.code != Some(0) && linearizable.stdout.is_empty(),
        "{}",
        linearizable.text()
    );

    net.heal().await?;
    net.reset(&nodes[0], &nodes).await?;
    until("the second value", async || get("l").stdout == "new\n").await;
    // A leader that stops in order waits for a successor.
    for node in &nodes {
        node.kill().await?;
    }
    Ok(())
}
