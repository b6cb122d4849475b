//! A test and its nodes reach each other, wherever the nodes run.

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::process::Command;

use peer::prelude::*;
use serde_json::Value;
use support::hosts::HostSpec;
use support::installed::installed;
use support::sshd::Sshd;
use support::{SHORT, command, fixtures, run, says, under_main};

use super::images::{Image, docker};
use super::subjects::assert_passes;

fn placed_subject(placement: &HostSpec, name: &str) -> Command {
    let mut subject = under_main!(name);
    placement.place(&mut subject);
    subject
}

/// The executables of the gossip example, of its test, and of the tests of the raft example.
fn cluster_examples() -> Vec<String> {
    let arguments = ["build", "--example=gossip", "--message-format=json"];
    let built = run(&mut fixtures::cargo(&arguments, &["gossip", "cluster"])).passed();

    let executables: Vec<_> = built
        .stdout
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
        .filter(|message| message["target"]["kind"][0] != "bin")
        .filter_map(|message| Some(message["executable"].as_str()?.to_owned()))
        .collect();
    assert_eq!(executables.len(), 3, "{executables:?}");
    executables
}

/// Checks a placement in which each of two nodes has its own `127.0.0.1`.
fn check_clusters(placement: &HostSpec) {
    assert_passes(placed_subject(placement, "by_address"));

    let by_loopback = run(&mut placed_subject(placement, "by_loopback")).failed();
    by_loopback.says(&["Connection refused", "`Peer::addr`"]);

    for executable in cluster_examples() {
        let mut example = command(executable);
        placement.place(&mut example);
        let ran = run(&mut example).passed();
        assert!(!ran.stdout.contains(" 0 passed"), "{}", ran.text());
    }
}

#[peer_test(timetrap = "10m", weight = 4)]
fn clusters_move_to_docker() -> peer::Result {
    let image = Image::empty()?;
    check_clusters(&image.spec());
    Ok(())
}

#[remote]
async fn wait_for_others() {
    std::future::pending().await
}

#[peer_test(timetrap = "10m", weight = 4)]
async fn clusters_move_to_two_ssh_hosts() -> peer::Result {
    let one = Sshd::start_behind_a_cable()?;
    let other = Sshd::start_behind_a_cable()?;
    one.connect_to(&other);
    check_clusters(&one.placement_with(&other));

    // A node may wait because others look for it at the wrong address.
    let peer = ct_peer!({ on: one.host("hu") }).await?;
    let call = peer.call(wait_for_others, ()).timeout(SHORT);
    let hint = format!(
        "the peer's host has its own 127.0.0.1; other hosts reach the peer at {}",
        one.address
    );
    says(call.await.unwrap_err(), &[&hint]);
    Ok(peer.stop().await?)
}

/// The address of this machine in Docker's default network, which is the first one of its subnet.
fn docker_gateway() -> peer::Result<Ipv4Addr> {
    let format = "--format={{(index .IPAM.Config 0).Subnet}}";
    let subnet = docker(&["network", "inspect", "bridge", format]);
    let (network, _) = subnet.split_once('/').unwrap();
    let network: Ipv4Addr = network.parse()?;
    Ok(Ipv4Addr::from_bits(network.to_bits() + 1))
}

#[peer_test]
fn containers_reach_this_machine() -> peer::Result {
    let image = Image::empty()?;

    let here_and_container = HostSpec::new(format!("here,{}", image.spec().name()))
        .env("PEER_IP", docker_gateway()?.to_string());
    assert_passes(placed_subject(&here_and_container, "by_address"));

    let in_our_network = image
        .spec()
        .env("PEER_PLACEMENT_ARGS", "--network host --label 'a=b c'");
    assert_passes(placed_subject(&in_our_network, "by_loopback"));
    Ok(())
}

#[remote]
fn bind_own_address() -> IpAddr {
    let listener = TcpListener::bind(peer::node::addr(0)).unwrap();
    listener.local_addr().unwrap().ip()
}

#[peer_test]
async fn the_user_chooses_an_address() -> peer::Result {
    let chosen = Ipv4Addr::new(127, 0, 0, 2);
    let peer = ct_peer!({ env: [("PEER_IP", chosen.to_string())] }).await?;
    assert_eq!(peer.ip(), chosen);
    assert_eq!(peer.call(bind_own_address, ()).await?, chosen);

    let error = ct_peer!({ env: [("PEER_IP", "db1")] }).await.unwrap_err();
    says(error, &["PEER_IP", "\"db1\"", "an IP address"]);
    Ok(())
}

#[peer_test]
fn nothing_listens_beyond_loopback() {
    installed("ss", "iproute2");
    assert_passes(placed_subject(&HostSpec::new(""), "listeners"));
}
