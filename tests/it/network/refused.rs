//! Invalid faults and options, and kernels that refuse networks.

use std::process::Command;

use peer::Net;
use peer::prelude::*;
use support::fixtures::suite;
use support::traffic::{probe_and_heal, start_servers};
use support::{Harness, run, says};

use super::seccomp::refuse_system_call;

#[peer_test(nodes = 3, network, each = start_servers)]
async fn an_invalid_fault_changes_nothing(nodes: Nodes, net: Net) -> peer::Result {
    let outsider = ct_peer!({ network: None }).await?;
    let link = || net.link(&nodes, &nodes).loss(1.0);
    for (result, expected) in [
        (
            net.partition([&nodes[..2], &nodes[1..]]).await,
            "(n2) is on two sides",
        ),
        (net.partition([&nodes]).await, "at least two sides"),
        (net.cut(&nodes[0], &nodes).await, "(n1) is on two sides"),
        (net.cut(&nodes[0], &nodes[3..]).await, "a side has no node"),
        (net.cut(&nodes[0], &nodes[1]).loss(0.5).await, "use `link`"),
        (
            net.isolate([&nodes[0], &outsider]).await,
            "is in no network",
        ),
        (
            net.link(&nodes[0], &nodes[0]).loss(1.0).await,
            "the same endpoint",
        ),
        (net.link(&nodes, &nodes).await, "the fault has no effect"),
        (link().loss(5.0).await, "`loss(5)` is not between 0 and 1"),
        (link().reorder(f64::NAN).await, "`reorder(NaN)`"),
        (link().duplicate(-0.1).await, "`duplicate(-0.1)`"),
        (link().delay(Duration::MAX).await, "longer than an hour"),
        (link().rate(0).await, "`rate(0)`"),
        (link().port(0).await, "port 0"),
    ] {
        let error = result.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        says(error, &[expected]);
    }

    says(Net::create().await.unwrap_err(), &["has one already"]);
    assert_eq!(probe_and_heal(&net, &nodes).await?, ["12", "02", "01"]);
    Ok(())
}

#[peer_test(network)]
async fn options_that_leave_the_network_are_refused(net: Net) -> peer::Result {
    let options = StartOptions::new;
    for (options, expected) in [
        (options().on(Host::placed()), "must run on this machine"),
        (options().exec(("docker", ["--version"])), "`network: None`"),
        (options().connection(Connection::Tcp(0)), "standard I/O"),
        (
            options().env_var("PEER_IP", "127.0.0.2"),
            "sets the address",
        ),
    ] {
        let error = ct_peer!(options).await.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        says(error, &[expected]);
    }

    for _ in 0..253 {
        net.reserve()?;
    }
    assert!(net.reserve().is_err(), "all addresses are taken");
    says(ct_peer!().await.unwrap_err(), &["at most 253"]);
    Ok(())
}

/// A command that runs a test with a network, and one without.
fn two_tests() -> Command {
    let arguments = [
        "--exact",
        "network::mixed::a::networked",
        "network::mixed::a::plain",
    ];
    suite(Harness::Main.target(), &arguments)
}

#[peer_test]
async fn refused_namespaces_fail_with_the_fix() -> peer::Result {
    // Docker's default profile does the same.
    refuse_system_call(libc::SYS_unshare, Vec::new(), libc::EPERM)?;

    run(&mut two_tests()).failed().says(&[
        "cannot create a user namespace",
        "--security-opt seccomp=unconfined",
        "1 passed; 1 failed",
    ]);
    Ok(())
}

#[peer_test]
async fn a_refused_filter_fails_with_the_fix() -> peer::Result {
    // The child inherits the seccomp filter of this network, and a process can have only one filter
    // with a listener.
    Net::create().await?;

    run(&mut two_tests()).failed().says(&[
        "seccomp filter",
        "PEER_NET_FILTER=off",
        "1 passed; 1 failed",
    ]);
    Ok(())
}
