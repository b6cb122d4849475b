//! The test reaches its nodes with ordinary sockets. Such a socket moves into the network when it
//! first uses one of its addresses.

use std::io::{ErrorKind, IoSlice, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};

use peer::Net;
use peer::prelude::*;
use rustix::buffer::spare_capacity;
use rustix::event::epoll;
use rustix::io::{Errno, FdFlags, fcntl_getfd, retry_on_intr};
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sockopt};
use support::installed::installed;
use support::traffic::{ECHO_PORT, hold_connection, request_echo, round_trip, start_servers};
use support::{DEADLINE, command, run};

#[peer_test(nodes = 1, network, each = start_servers)]
async fn the_test_reaches_its_nodes_and_its_own_machine(nodes: Nodes, net: Net) -> peer::Result {
    let local = TcpListener::bind("127.0.0.1:0")?;
    let outsider = ct_peer!({ network: None }).await?;
    outsider.cast(hold_connection, (local.local_addr()?,));
    let _from_outsider = local.accept()?;
    TcpStream::connect(local.local_addr()?)?;

    let stream = TcpStream::connect(nodes[0].addr(ECHO_PORT))?;
    assert_eq!(stream.local_addr()?.ip(), net.client().ip());
    round_trip(&stream, 1)?;
    let to_closed_port = TcpStream::connect(nodes[0].addr(1)).unwrap_err();
    assert_eq!(to_closed_port.kind(), ErrorKind::ConnectionRefused);

    // The outsider still waits for its echo.
    outsider.kill().await?;
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_socket_keeps_its_options(nodes: Nodes) -> peer::Result {
    let socket = tokio::net::TcpSocket::new_v4()?;
    sockopt::set_tcp_nodelay(&socket, true)?;
    socket.set_recv_buffer_size(20_000)?;
    let stream = socket.connect(nodes[0].addr(ECHO_PORT)).await?.into_std()?;

    assert!(stream.nodelay()?);
    assert_eq!(fcntl_getfd(&stream)?, FdFlags::CLOEXEC);
    // The kernel doubles the requested size.
    assert_eq!(sockopt::socket_recv_buffer_size(&stream)?, 40_000);
    let error = stream.peek(&mut [0]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::WouldBlock, "it is nonblocking");
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers, flavor = "multi_thread")]
async fn a_udp_socket_of_a_runtime_moves_with_its_first_datagram(nodes: Nodes) -> peer::Result {
    let to = nodes[0].addr(ECHO_PORT);
    let on_a_worker = tokio::spawn(async move {
        let socket = tokio::net::UdpSocket::bind("0.0.0.0:0").await?;
        let before = socket.local_addr()?;
        socket.send_to(&[1; 5000], to).await?;
        assert_eq!(socket.local_addr()?, before);
        socket.recv_from(&mut [0; 6000]).await
    });

    let (length, sender) = on_a_worker.await??;
    assert_eq!(length, 5000);
    assert_eq!(sender, to);
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn clones_move_with_a_dual_stack_socket(nodes: Nodes) -> peer::Result {
    let Ok(socket) = UdpSocket::bind("[::]:0") else {
        skip("the kernel lacks IPv6")
    };
    let clone = socket.try_clone()?;
    let IpAddr::V4(ip) = nodes[0].ip() else {
        panic!("a network has IPv4 addresses")
    };

    let to = SocketAddr::from((ip.to_ipv6_mapped(), ECHO_PORT));
    let data = [IoSlice::new(b"hi")];
    let mut control = SendAncillaryBuffer::default();
    rustix::net::sendmsg_addr(&socket, &to, &data, &mut control, SendFlags::empty())?;
    assert_eq!(clone.recv(&mut [0; 9])?, 2);
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_child_process_reaches_the_nodes(nodes: Nodes) -> peer::Result {
    let ip = nodes[0].ip();
    let script = format!("exec 3<>/dev/tcp/{ip}/{ECHO_PORT} && echo hello >&3 && head -1 <&3");
    let ran = run(command(installed("bash", "bash")).args(["-c", &script])).passed();
    assert_eq!(ran.stdout, "hello\n");
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_node_connects_to_the_test(nodes: Nodes, net: Net) -> peer::Result {
    let listener = tokio::net::TcpListener::bind(net.client().addr(9000)).await?;
    nodes[0].cast(request_echo, ("test:9000".to_owned(), 0));

    let (_, client) = listener.accept().await?;
    assert_eq!(client.ip(), nodes[0].ip());
    Ok(())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_forwarded_port_serves_processes_outside(nodes: Nodes, net: Net) -> peer::Result {
    let outsider = ct_peer!({ network: None }).await?;
    let open = net.forward(&nodes[0], ECHO_PORT).await?;
    let closed = net.forward(&nodes[0], 1).await?;
    assert!(open.ip().is_loopback());

    outsider
        .call(request_echo, (open.to_string(), 100_000))
        .timeout(DEADLINE)
        .await??;
    let echo = outsider.call(request_echo, (closed.to_string(), 1)).await?;
    assert!(echo.is_err());
    Ok(())
}

#[peer_test(flavor = "multi_thread")]
async fn a_thread_that_is_older_than_the_network_uses_udp() -> peer::Result {
    let address = Net::create().await?.client().addr(7000);
    let on_a_worker = tokio::spawn(async move {
        let inside = UdpSocket::bind(address)?;

        let on_loopback = UdpSocket::bind("127.0.0.1:0")?;
        let error = on_loopback.send_to(b"no", address).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NetworkUnreachable);

        UdpSocket::bind("0.0.0.0:0")?.send_to(b"yes", address)?;
        inside.recv(&mut [0; 9])
    });
    assert_eq!(on_a_worker.await??, b"yes".len());
    Ok(())
}

/// Returns the token and the flags of up to two events.
fn wait_for_events(epoll: &OwnedFd) -> peer::Result<Vec<(u64, epoll::EventFlags)>> {
    let mut events = Vec::with_capacity(2);
    let limit = DEADLINE.try_into()?;
    retry_on_intr(|| epoll::wait(epoll, spare_capacity(&mut events), Some(&limit)))?;
    Ok(events
        .iter()
        .map(|event| (event.data.u64(), event.flags))
        .collect())
}

#[peer_test(nodes = 1, network, each = start_servers)]
async fn a_tcp_socket_that_is_already_in_epoll_gets_its_events(nodes: Nodes) -> peer::Result {
    const TOKEN: u64 = 7;

    let server = nodes[0].addr(ECHO_PORT);
    for is_direct_system_call in [false, true] {
        let socket = tokio::net::TcpSocket::new_v4()?;
        let mut clone = TcpStream::from(socket.as_fd().try_clone_to_owned()?);
        clone.set_nonblocking(!is_direct_system_call)?;
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let data = epoll::EventData::new_u64(TOKEN);
        epoll::add(&epoll, &socket, data, epoll::EventFlags::IN)?;

        // rustix bypasses the C library, and tokio does not.
        let _stream = if is_direct_system_call {
            rustix::net::connect(&socket, &server)?;
            None
        } else {
            Some(socket.connect(server).await?)
        };
        clone.write_all(b"x")?;

        assert_eq!(wait_for_events(&epoll)?, [(TOKEN, epoll::EventFlags::IN)]);
    }
    Ok(())
}

#[peer_test(network)]
async fn each_address_of_a_batch_is_checked(net: Net) -> peer::Result {
    // A socket on loopback cannot move, and cannot send to another machine.
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let outside = SocketAddrAny::from(socket.local_addr()?);
    let inside = SocketAddrAny::from(net.client().addr(ECHO_PORT));

    let data = [IoSlice::new(b"x")];
    let mut first_control = SendAncillaryBuffer::default();
    let mut second_control = SendAncillaryBuffer::default();
    let mut batch = [
        MMsgHdr::new_with_addr(&outside, &data, &mut first_control),
        MMsgHdr::new_with_addr(&inside, &data, &mut second_control),
    ];
    let sent = rustix::net::sendmmsg(&socket, &mut batch, SendFlags::empty());
    assert_eq!(sent, Err(Errno::NETUNREACH));
    Ok(())
}
