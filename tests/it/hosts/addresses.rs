//! A test and its nodes reach each other, wherever the nodes run.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::sshd::Sshd;
use support::*;

use crate::docker::Image;
use crate::prefix;

#[remote]
fn listen(at: Option<SocketAddr>) -> SocketAddr {
    Box::leak(Box::new(
        TcpListener::bind(at.unwrap_or(peer::node::addr(0))).unwrap(),
    ))
    .local_addr()
    .unwrap()
}

#[remote]
fn connect(to: SocketAddr) -> peer::Result {
    Ok(TcpStream::connect(to).map(drop)?)
}

#[remote]
async fn wait_for_others() {
    std::future::pending().await
}

mod driven {
    use super::*;

    #[peer_test(nodes = 2)]
    #[ignore = "run by the tests of addresses"]
    async fn by_address(nodes: Nodes) -> peer::Result {
        for (server, client) in [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])] {
            let at = server.call(listen, (None,)).await?;
            assert_eq!(at, server.addr(at.port()));
            connect(at)?;
            client.call(connect, (at,)).await?;
        }
        Ok(())
    }

    #[peer_test(nodes = 2)]
    #[ignore = "run by the tests of addresses"]
    async fn by_loopback(nodes: Nodes) -> peer::Result {
        let at = nodes[0]
            .call(listen, (Some((Ipv4Addr::LOCALHOST, free_port()?).into()),))
            .await?;
        Ok(nodes[1].call(connect, (at,)).await?)
    }

    #[peer_test]
    #[ignore = "run by the tests of addresses"]
    async fn listeners() -> peer::Result {
        for on in [Host::here(), prefix::here()?] {
            ct_peer!({ on: on }).await?.call(listen, (None,)).await?;
        }
        // The origin listens until this node connects.
        let late = ("sh", ["-c", "exec sleep 1000"]);
        let late =
            ct_peer!({ exec: late, connection: Connection::Tcp(0), wait_boot: WaitBoot::No })
                .await?;
        let ours = [descendants(std::process::id()), vec![std::process::id()]].concat();
        let all = run(command("ss").arg("-Hlntup")).passed().stdout;
        let found: Vec<_> = all
            .lines()
            .filter(|line| ours.iter().any(|pid| line.contains(&format!("pid={pid},"))))
            .collect();
        assert_eq!(found.len(), 3, "{all}");
        assert!(
            found.iter().all(|line| line.contains(" 127.0.0.1:")),
            "{found:#?}"
        );
        Ok(late.kill().await?)
    }
}

fn placed(test: &str, placement: &str) -> Command {
    let mut command = command(std::env::current_exe().unwrap());
    command
        .args([
            "--ignored",
            "--exact",
            &format!("addresses::driven::{test}"),
        ])
        .env("PEER_PLACEMENT", placement);
    command
}

/// The executables of the gossip example, of its test, and of the tests of the raft example.
fn examples() -> Vec<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args([
        "build",
        "--workspace",
        "--example=gossip",
        "--test=gossip",
        "--test=cluster",
        "--message-format=json",
    ]);
    let built = run(cargo.current_dir(env!("CARGO_MANIFEST_DIR")))
        .passed()
        .stdout;
    let messages = built
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let wanted = messages.filter(|message| message["target"]["kind"][0] != "bin");
    let found: Vec<_> = wanted
        .filter_map(|message| Some(message["executable"].as_str()?.to_owned()))
        .collect();
    assert_eq!(found.len(), 3, "{found:?}");
    found
}

fn clusters_move_to(placement: &str, set: impl Fn(&mut Command) -> &mut Command) {
    run(set(&mut placed("by_address", placement)))
        .passed()
        .says(&[" 1 passed"]);
    let hint = ["Connection refused", "`Peer::addr`"];
    run(set(&mut placed("by_loopback", placement)))
        .failed()
        .says(&hint);
    for example in examples() {
        let ran = run(set(command(example).env("PEER_PLACEMENT", placement))).passed();
        assert!(!ran.stdout.contains(" 0 passed"), "{}", ran.text());
    }
}

#[peer_test(timetrap = "10m", weight = 4)]
async fn clusters_move_to_docker() -> peer::Result {
    clusters_move_to(&Image::empty()?.name(), |command| command);
    Ok(())
}

#[peer_test(timetrap = "10m", weight = 4)]
async fn clusters_move_to_two_ssh_hosts() -> peer::Result {
    let (one, other) = (Sshd::start_behind_a_cable()?, Sshd::start_behind_a_cable()?);
    one.connect_to(&other);
    clusters_move_to("ssh:hu@sshd,hd@other", |command| {
        one.configure(&other, command)
    });

    let peer = ct_peer!({ on: one.host("hu") }).await?;
    let error = peer
        .call(wait_for_others, ())
        .timeout(SHORT)
        .await
        .unwrap_err();
    says(
        error,
        &[&format!(
            "the peer's host has its own 127.0.0.1; other hosts reach the peer at {}",
            one.address
        )],
    );
    Ok(peer.stop().await?)
}

#[peer_test]
async fn containers_reach_this_machine() -> peer::Result {
    let image = Image::empty()?;
    let bridge = crate::docker::docker(&[
        "network",
        "inspect",
        "bridge",
        "--format={{(index .IPAM.Config 0).Subnet}}",
    ]);
    let gateway = Ipv4Addr::from_bits(
        bridge
            .split('/')
            .next()
            .unwrap()
            .parse::<Ipv4Addr>()?
            .to_bits()
            + 1,
    );
    let mut mixed = placed("by_address", &format!("here,{}", image.name()));
    run(mixed.env("PEER_IP", gateway.to_string()))
        .passed()
        .says(&[" 1 passed"]);
    let mut shared = placed("by_loopback", &image.name());
    run(shared.env("PEER_PLACEMENT_ARGS", "--network host --label 'a=b c'"))
        .passed()
        .says(&[" 1 passed"]);
    Ok(())
}

#[peer_test]
async fn the_user_chooses_an_address() -> peer::Result {
    let peer = ct_peer!({ env: [("PEER_IP", "127.0.0.2")] }).await?;
    assert_eq!(
        [peer.ip(), peer.call(listen, (None,)).await?.ip()],
        [Ipv4Addr::new(127, 0, 0, 2); 2]
    );
    says(
        ct_peer!({ env: [("PEER_IP", "db1")] }).await.unwrap_err(),
        &["PEER_IP", "\"db1\"", "an IP address"],
    );
    Ok(())
}

#[peer_test]
async fn nothing_listens_beyond_loopback() {
    installed("ss", "iproute2");
    run(&mut placed("listeners", ""))
        .passed()
        .says(&[" 1 passed"]);
}
