//! A receive that gives up has seen all messages that were sent before it.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use peer::Address;
use peer::prelude::*;
use support::{CONNECTIONS, DEADLINE};

/// The origin takes a while to read and to handle so many messages.
const MESSAGES_BEFORE_LAST: u32 = 2_000;

/// Answers each byte from `test`, after it has sent many messages to `noise` and one to `last`.
#[remote]
fn send_before_replies(test: SocketAddr, noise: Address<u32>, last: Address<u8>) -> peer::Result {
    let mut connection = TcpStream::connect(test)?;
    let mut request = [0];
    while connection.read(&mut request)? > 0 {
        for number in 0..MESSAGES_BEFORE_LAST {
            noise.send(number);
        }
        last.send(request[0]);
        connection.write_all(&request)?;
    }
    Ok(())
}

#[peer_test(strict)]
async fn a_receive_without_a_wait_finds_the_message_before_a_reply() -> peer::Result {
    for connection in CONNECTIONS {
        let node = ct_peer!({ connection: connection }).await?;
        let noise = mailbox::<u32>("noise");
        let last = mailbox::<u8>("last");
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let arguments = (listener.local_addr()?, noise.address(), last.address());
        node.cast(send_before_replies, arguments);

        let (mut client, _) = listener.accept()?;
        client.set_read_timeout(Some(DEADLINE))?;
        for round in 0..10 {
            client.write_all(&[round])?;
            client.read_exact(&mut [0])?;

            assert_eq!(last.recv_within(Duration::ZERO).await?, round);
            while noise.recv_within(Duration::ZERO).await.is_ok() {}
        }
    }
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_message_does_not_stay_behind_the_write_of_another_thread(nodes: Nodes) -> peer::Result {
    let send_large_messages = |to: Address<String>| {
        for _ in 0..10 {
            to.send("x".repeat(4 << 20));
        }
    };
    let reply_after_message = |test: SocketAddr, to: Address<()>| {
        let mut connection = TcpStream::connect(test)?;
        while connection.read(&mut [0])? > 0 {
            to.send(());
            connection.write_all(&[0])?;
        }
        peer::ok(())
    };

    let small = mailbox::<()>("small");
    let listener = TcpListener::bind("127.0.0.1:0")?;
    nodes[0].cast(
        reply_after_message,
        (listener.local_addr()?, small.address()),
    );
    let (mut client, _) = listener.accept()?;
    client.set_read_timeout(Some(DEADLINE))?;

    let large = mailbox::<String>("large");
    nodes[0].cast(send_large_messages, (large.address(),));
    let mut large_count = 0;
    while large_count < 10 {
        client.write_all(&[0])?;
        client.read_exact(&mut [0])?;
        small.recv_within(Duration::ZERO).await?;

        large_count += usize::from(large.recv_within(Duration::ZERO).await.is_ok());
    }
    Ok(())
}

/// The end of a large message waits in the node's socket until the origin has read its beginning.
#[peer_test(strict)]
async fn a_receive_finds_the_message_that_waits_in_a_socket() -> peer::Result {
    let reply_after_message = |test: SocketAddr, to: Address<String>| {
        let mut connection = TcpStream::connect(test)?;
        while connection.read(&mut [0])? > 0 {
            to.send("x".repeat(1 << 20));
            connection.write_all(&[0])?;
        }
        peer::ok(())
    };

    // The buffers of a socket grow with its use, so each round has a new one.
    for _ in 0..10 {
        let node = ct_peer!({ connection: Connection::Tcp(0) }).await?;
        let large = mailbox::<String>("large");
        let listener = TcpListener::bind("127.0.0.1:0")?;
        node.cast(
            reply_after_message,
            (listener.local_addr()?, large.address()),
        );
        let (mut client, _) = listener.accept()?;
        client.set_read_timeout(Some(DEADLINE))?;

        client.write_all(&[0])?;
        client.read_exact(&mut [0])?;
        large.recv_within(Duration::ZERO).await?;
        node.stop().await?;
    }
    Ok(())
}
