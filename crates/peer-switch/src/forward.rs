//! Forwards a loopback port of this machine into a network.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use crate::network::Network;
use crate::subnet::TEST_MEMBER;

/// Starts forwarding a new loopback port to `to`. Returns the loopback address, and a handle to the
/// forwarding task.
pub fn start(network: Arc<Network>, to: SocketAddr) -> io::Result<(SocketAddr, AbortHandle)> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    listener.set_nonblocking(true)?;
    let _runtime = io_thread::handle().enter();
    let (address, listener) = (listener.local_addr()?, TcpListener::from_std(listener)?);
    let task = io_thread::spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => drop(connections.spawn(relay(client, Arc::clone(&network), to))),
                    // This process has run out of file descriptors. Stop listening, so that later
                    // clients are refused.
                    Err(_) => break,
                },
                Some(_) = connections.join_next() => {}
            }
        }
        drop(listener);
        while connections.join_next().await.is_some() {}
    });
    Ok((address, task.abort_handle()))
}

async fn relay(mut client: TcpStream, network: Arc<Network>, to: SocketAddr) {
    let relayed = async {
        let mut server = network.connect(TEST_MEMBER, to).await?;
        server.set_nodelay(true).and(client.set_nodelay(true))?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await
    };
    if relayed.await.is_err() {
        // Pass the error on to the client as a TCP reset. This fails only if the client has already
        // disconnected.
        let _ = SockRef::from(&client).set_linger(Some(Duration::ZERO));
    }
}
