//! What each fault does to TCP and UDP.

use std::io::{ErrorKind, Write};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::Instant;

use peer::Net;
use peer::prelude::*;
use support::traffic::{
    ECHO_PORT, INBOX_PORT, heal_and_collect, hold_connection, next_number, probe_and_heal,
    read_held_connection, request_echo, round_trip, send_numbers, start_servers,
};
use support::{DEADLINE, SHORT, goes_on, says};

#[peer_test(nodes = 4, network, each = start_servers)]
async fn cuts_drop_exactly_the_frames_that_they_name(nodes: Nodes, net: Net) -> peer::Result {
    net.isolate(&nodes[0]).await?;
    round_trip(&TcpStream::connect(nodes[0].addr(ECHO_PORT))?, 1)?;
    assert_eq!(probe_and_heal(&net, &nodes).await?, ["", "23", "13", "12"]);

    net.isolate(&nodes[..2]).await?;
    assert_eq!(probe_and_heal(&net, &nodes).await?, ["1", "0", "3", "2"]);

    net.partition([&nodes[..1], &nodes[1..2], &nodes[2..]])
        .await?;
    assert_eq!(probe_and_heal(&net, &nodes).await?, ["", "", "3", "2"]);

    net.partition([&nodes[..1], &nodes[2..]]).await?;
    assert_eq!(
        probe_and_heal(&net, &nodes).await?,
        ["1", "023", "13", "12"],
        "node 1 is a bridge"
    );

    net.cut(&nodes[0], [&nodes[1], &nodes[3]]).one_way().await?;
    assert_eq!(
        probe_and_heal(&net, &nodes).await?,
        ["123", "23", "013", "12"]
    );

    // The last probe has healed the cut.
    assert_eq!(
        probe_and_heal(&net, &nodes).await?,
        ["123", "023", "013", "012"]
    );
    Ok(())
}

#[peer_test(nodes = 3, network, each = start_servers)]
async fn one_fault_heals_alone(nodes: Nodes, net: Net) -> peer::Result {
    let first = net.cut(&nodes[0], &nodes[1]).await?;
    net.cut(&nodes[0], &nodes[2]).await?;
    nodes[0]
        .call(send_numbers, (nodes[1].ip(), vec![9]))
        .await?;

    first.heal().await?;
    // Healing it again changes nothing.
    first.heal().await?;
    assert_eq!(probe_and_heal(&net, &nodes).await?, ["1", "02", "1"]);
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn a_cut_of_one_port_leaves_the_others(nodes: Nodes, net: Net) -> peer::Result {
    net.cut(&nodes[0], &nodes[1]).port(INBOX_PORT).await?;
    nodes[0]
        .call(request_echo, (nodes[1].addr(ECHO_PORT).to_string(), 1))
        .await??;
    assert_eq!(probe_and_heal(&net, &nodes).await?, ["", ""]);
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_connection_stalls_in_a_cut_and_continues(nodes: Nodes, net: Net) -> peer::Result {
    let mut stream = TcpStream::connect(nodes[0].addr(ECHO_PORT))?;
    net.cut(net.client(), &nodes[0]).port(ECHO_PORT).await?;
    stream.write_all(b"x")?;
    let error = TcpStream::connect_timeout(&nodes[0].addr(ECHO_PORT), SHORT).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    goes_on(&nodes[0]).await;

    net.heal().await?;
    assert_eq!(stream.peek(&mut [0])?, 1);
    Ok(())
}

#[peer_test(nodes = 3, network, each = start_servers)]
async fn broadcast_and_multicast_obey_cuts(nodes: Nodes, net: Net) -> peer::Result {
    net.isolate(&nodes[2]).await?;
    nodes[0]
        .call(send_numbers, (Ipv4Addr::BROADCAST.into(), vec![1]))
        .await?;
    nodes[0]
        .call(send_numbers, ([224, 0, 0, 1].into(), vec![2]))
        .await?;

    assert_eq!(heal_and_collect(&net, &nodes[1]).await?, [1, 2]);
    assert!(heal_and_collect(&net, &nodes[2]).await?.is_empty());
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn a_delay_holds_frames_until_their_time_or_a_cut(nodes: Nodes, net: Net) -> peer::Result {
    let begun = Instant::now();
    net.link(&nodes, &nodes).delay(SHORT).await?;
    nodes[0]
        .call(send_numbers, (nodes[1].ip(), vec![1]))
        .await?;
    assert_eq!(nodes[1].call(next_number, ()).timeout(DEADLINE).await?, 1);
    assert!(begun.elapsed() >= SHORT);
    net.heal().await?;

    let delay = net
        .link(&nodes, &nodes)
        .delay(Duration::from_secs(3600))
        .await?;
    nodes[0]
        .call(send_numbers, (nodes[1].ip(), vec![2]))
        .await?;
    nodes[1]
        .call(send_numbers, (nodes[0].ip(), vec![3]))
        .await?;
    net.cut(&nodes[0], &nodes[1]).one_way().await?;
    delay.heal().await?;

    assert!(heal_and_collect(&net, &nodes[1]).await?.is_empty());
    assert_eq!(heal_and_collect(&net, &nodes[0]).await?, [3]);
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn datagrams_are_lost_and_duplicated(nodes: Nodes, net: Net) -> peer::Result {
    net.link(&nodes[0], &nodes[1])
        .loss(0.5)
        .duplicate(1.0)
        .await?;
    nodes[0]
        .call(send_numbers, (nodes[1].ip(), (0..60).collect()))
        .await?;

    let numbers = heal_and_collect(&net, &nodes[1]).await?;
    assert!(numbers.len() >= 2, "all were lost: {numbers:?}");
    assert!(numbers.len() < 120, "none was lost: {numbers:?}");
    for pair in numbers.chunks(2) {
        assert_eq!(pair[0], pair[1], "{numbers:?}");
    }
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn tcp_stays_intact_on_a_bad_link(nodes: Nodes, net: Net) -> peer::Result {
    let to = nodes[1].addr(ECHO_PORT).to_string();
    nodes[0]
        .call(request_echo, (to.clone(), 4 << 20))
        .timeout(DEADLINE)
        .await??;

    net.link(&nodes, &nodes)
        .jitter(Duration::from_millis(1))
        .loss(0.01)
        .duplicate(0.1)
        .reorder(0.1)
        .rate(400_000)
        .await?;
    let begun = Instant::now();
    nodes[0]
        .call(request_echo, (to, 200_000))
        .timeout(DEADLINE)
        .await??;
    assert!(
        begun.elapsed() >= Duration::from_millis(500),
        "the rate is an upper limit"
    );
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn a_reset_reaches_both_ends_of_an_idle_connection(nodes: Nodes, net: Net) -> peer::Result {
    let bystander = TcpStream::connect(nodes[1].addr(ECHO_PORT))?;
    nodes[0]
        .call(hold_connection, (nodes[1].addr(ECHO_PORT),))
        .await?;

    assert_eq!(net.reset(&nodes[0], &nodes).await?, 1);
    says(
        nodes[0].call(read_held_connection, ()).await?,
        &["ConnectionReset"],
    );
    nodes[1].wait_for_line("ConnectionReset").await?;

    round_trip(&bystander, 1)?;
    nodes[0]
        .call(request_echo, (nodes[1].addr(ECHO_PORT).to_string(), 1))
        .await??;
    Ok(())
}

#[peer_test(nodes = 2, network, each = start_servers)]
async fn healing_one_delay_keeps_another(nodes: Nodes, net: Net) -> peer::Result {
    net.link(&nodes, &nodes)
        .delay(Duration::from_secs(3600))
        .await?;
    let jitter = net.link(&nodes, &nodes).jitter(SHORT).await?;
    nodes[0]
        .call(send_numbers, (nodes[1].ip(), vec![1]))
        .await?;

    jitter.heal().await?;
    UdpSocket::bind(net.client().addr(0))?.send_to(&[2], nodes[1].addr(INBOX_PORT))?;
    assert_eq!(heal_and_collect(&net, &nodes[1]).await?, [2, 1]);
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_port_applies_to_all_fragments(nodes: Nodes, net: Net) -> peer::Result {
    net.link(net.client(), &nodes)
        .port(INBOX_PORT)
        .rate(100_000)
        .await?;

    let begun = Instant::now();
    UdpSocket::bind(net.client().addr(0))?.send_to(&[1; 30_000], nodes[0].addr(INBOX_PORT))?;
    assert_eq!(nodes[0].call(next_number, ()).timeout(DEADLINE).await?, 1);
    assert!(
        begun.elapsed() >= Duration::from_millis(300),
        "the rate applies to all 30,000 bytes"
    );
    Ok(())
}

#[peer_group]
mod with_disks {
    use super::*;

    #[init_per_group]
    async fn needs_disks() {
        support::needs::disks().await;
    }

    #[peer_test(nodes = 2, network, disks, each = start_servers)]
    async fn a_power_loss_behind_a_cut_leaves_connections_half_open(
        nodes: Nodes,
        net: Net,
    ) -> peer::Result {
        std::fs::write(nodes[0].priv_dir()?.join("data"), "to lose")?;
        let stream = TcpStream::connect(nodes[0].addr(ECHO_PORT))?;
        round_trip(&stream, 1)?;
        nodes[1]
            .call(hold_connection, (nodes[0].addr(ECHO_PORT),))
            .await?;

        net.isolate(&nodes[0]).await?;
        net.cut(net.client(), &nodes[0]).await?;
        nodes[0].power_off().await?;
        stream.set_read_timeout(Some(SHORT))?;
        assert_eq!(
            stream.peek(&mut [0]).unwrap_err().kind(),
            ErrorKind::WouldBlock
        );

        net.reset(&nodes[0], &nodes).await?;
        net.reset(&nodes[0], net.client()).await?;
        net.heal().await?;
        nodes[0].restart().await?;
        stream.set_read_timeout(Some(DEADLINE))?;
        assert_eq!(
            stream.peek(&mut [0]).unwrap_err().kind(),
            ErrorKind::ConnectionReset
        );
        says(
            nodes[1].call(read_held_connection, ()).await?,
            &["ConnectionReset"],
        );

        round_trip(&TcpStream::connect(nodes[0].addr(ECHO_PORT))?, 1)?;
        Ok(())
    }
}
