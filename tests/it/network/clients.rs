//! The test reaches its nodes with ordinary sockets.

use std::io::{ErrorKind, IoSlice, Write};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd;

use peer::Net;
use peer::prelude::*;
use rustix::event::epoll;
use rustix::net::{MMsgHdr, SocketAddrAny};
use support::*;

use support::traffic::*;

#[peer_test(nodes = 1, network, each = serving)]
async fn the_test_reaches_its_nodes_and_its_own_machine(nodes: Nodes, net: Net) -> peer::Result {
    let local = TcpListener::bind("127.0.0.1:0")?;
    let outsider = ct_peer!({ network: None }).await?;
    outsider.cast(hold_connection, (local.local_addr()?,));
    let _from_outsider = local.accept()?;
    TcpStream::connect(local.local_addr()?)?;

    let stream = TcpStream::connect(nodes[0].addr(ECHO))?;
    assert_eq!(stream.local_addr()?.ip(), net.client().ip());
    round_trip(&stream, 1)?;
    assert_eq!(
        TcpStream::connect(nodes[0].addr(1)).unwrap_err().kind(),
        ErrorKind::ConnectionRefused
    );
    outsider.kill().await?;
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_socket_keeps_its_options(nodes: Nodes) -> peer::Result {
    let socket = tokio::net::TcpSocket::new_v4()?;
    rustix::net::sockopt::set_tcp_nodelay(&socket, true)?;
    socket.set_recv_buffer_size(20_000)?;
    let stream = socket.connect(nodes[0].addr(ECHO)).await?.into_std()?;
    assert!(stream.nodelay()? && rustix::io::fcntl_getfd(&stream)? == rustix::io::FdFlags::CLOEXEC);
    assert_eq!(
        rustix::net::sockopt::socket_recv_buffer_size(&stream)?,
        40_000
    );
    assert_eq!(
        stream.peek(&mut [0]).unwrap_err().kind(),
        ErrorKind::WouldBlock
    );
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving, flavor = "multi_thread")]
async fn a_udp_socket_of_a_runtime_moves_with_its_first_datagram(nodes: Nodes) -> peer::Result {
    let to = nodes[0].addr(ECHO);
    let on_a_worker = tokio::spawn(async move {
        let socket = tokio::net::UdpSocket::bind("0.0.0.0:0").await?;
        let before = socket.local_addr()?;
        socket.send_to(&[1; 5000], to).await?;
        assert_eq!(socket.local_addr()?, before);
        socket.recv_from(&mut [0; 6000]).await
    });
    assert_eq!(on_a_worker.await??, (5000, to));
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn clones_move_with_a_dual_stack_socket(nodes: Nodes) -> peer::Result {
    let (Ok(socket), IpAddr::V4(ip)) = (UdpSocket::bind("[::]:0"), nodes[0].ip()) else {
        skip("the kernel lacks IPv6")
    };
    let (clone, to) = (
        socket.try_clone()?,
        std::net::SocketAddr::from((ip.to_ipv6_mapped(), ECHO)),
    );
    rustix::net::sendmsg_addr(
        &socket,
        &to,
        &[IoSlice::new(b"hi")],
        &mut Default::default(),
        rustix::net::SendFlags::empty(),
    )?;
    assert_eq!(clone.recv(&mut [0; 9])?, 2);
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_child_process_reaches_the_nodes(nodes: Nodes) -> peer::Result {
    let script = format!(
        "exec 3<>/dev/tcp/{}/{ECHO} && echo hello >&3 && head -1 <&3",
        nodes[0].ip()
    );
    assert_eq!(
        run(command(installed::installed("bash", "bash")).args(["-c", &script]))
            .passed()
            .stdout,
        "hello\n"
    );
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_node_connects_to_the_test(nodes: Nodes, net: Net) -> peer::Result {
    let listener = tokio::net::TcpListener::bind(net.client().addr(9000)).await?;
    nodes[0].cast(echo, ("test:9000".to_owned(), 0));
    assert_eq!(listener.accept().await?.1.ip(), nodes[0].ip());
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_forwarded_port_serves_processes_outside(nodes: Nodes, net: Net) -> peer::Result {
    let outsider = ct_peer!({ network: None }).await?;
    let (open, closed) = (
        net.forward(&nodes[0], ECHO).await?,
        net.forward(&nodes[0], 1).await?,
    );
    assert!(open.ip().is_loopback());
    outsider
        .call(echo, (open.to_string(), 100_000))
        .timeout(DEADLINE)
        .await??;
    assert!(outsider.call(echo, (closed.to_string(), 1)).await?.is_err());
    Ok(())
}

#[peer_test(flavor = "multi_thread")]
async fn a_thread_that_is_older_than_the_network_uses_udp() -> peer::Result {
    let client = Net::create().await?.client();
    let on_a_worker = tokio::spawn(async move {
        let (inside, on_loopback) = (
            UdpSocket::bind(client.addr(7000))?,
            UdpSocket::bind("127.0.0.1:0")?,
        );
        assert_eq!(
            on_loopback
                .send_to(b"no", client.addr(7000))
                .unwrap_err()
                .kind(),
            ErrorKind::NetworkUnreachable
        );
        UdpSocket::bind("0.0.0.0:0")?.send_to(b"yes", client.addr(7000))?;
        inside.recv(&mut [0; 9])
    });
    assert_eq!(on_a_worker.await??, 3);
    Ok(())
}

#[peer_test(nodes = 1, network, each = serving)]
async fn a_tcp_socket_that_is_already_in_epoll_gets_its_events(nodes: Nodes) -> peer::Result {
    for is_direct_system_call in [false, true] {
        let (socket, epoll) = (
            tokio::net::TcpSocket::new_v4()?,
            epoll::create(epoll::CreateFlags::CLOEXEC)?,
        );
        let mut clone = TcpStream::from(socket.as_fd().try_clone_to_owned()?);
        clone.set_nonblocking(!is_direct_system_call)?;
        epoll::add(
            &epoll,
            &socket,
            epoll::EventData::new_u64(7),
            epoll::EventFlags::IN,
        )?;
        let _stream = match is_direct_system_call {
            true => rustix::net::connect(&socket, &nodes[0].addr(ECHO)).map(|()| None)?,
            false => Some(socket.connect(nodes[0].addr(ECHO)).await?),
        };
        clone.write_all(b"x")?;
        let (mut events, limit) = (Vec::with_capacity(2), DEADLINE.try_into()?);
        rustix::io::retry_on_intr(|| {
            epoll::wait(
                &epoll,
                rustix::buffer::spare_capacity(&mut events),
                Some(&limit),
            )
        })?;
        let events: Vec<_> = events
            .iter()
            .map(|event| (event.data.u64(), event.flags))
            .collect();
        assert_eq!(events, [(7, epoll::EventFlags::IN)]);
    }
    Ok(())
}

#[peer_test(network)]
async fn each_address_of_a_batch_is_checked(net: Net) -> peer::Result {
    // A socket on loopback cannot move, and cannot send to another machine.
    let (socket, data) = (UdpSocket::bind("127.0.0.1:0")?, [IoSlice::new(b"x")]);
    let [outside, inside] =
        [socket.local_addr()?, net.client().addr(ECHO)].map(SocketAddrAny::from);
    let (mut first, mut second) = Default::default();
    let mut batch = [
        MMsgHdr::new_with_addr(&outside, &data, &mut first),
        MMsgHdr::new_with_addr(&inside, &data, &mut second),
    ];
    let sent = rustix::net::sendmmsg(&socket, &mut batch, rustix::net::SendFlags::empty());
    assert_eq!(sent, Err(rustix::io::Errno::NETUNREACH));
    Ok(())
}
