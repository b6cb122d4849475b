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
    let address = listener.local_addr()?;

    // The listener must register with the runtime of the I/O thread, which polls it.
    let _runtime = io_thread::handle().enter();
    let listener = TcpListener::from_std(listener)?;

    let task = io_thread::spawn(accept_clients(listener, network, to));
    Ok((address, task.abort_handle()))
}

/// Relays each client to `to`. Aborting this task also ends all connections, because it owns them.
async fn accept_clients(listener: TcpListener, network: Arc<Network>, to: SocketAddr) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((client, _)) = accepted else {
                    break;
                };
                connections.spawn(serve_client(client, Arc::clone(&network), to));
            }
            // Remove the finished connections from the set.
            Some(_) = connections.join_next() => {}
        }
    }

    // This process has run out of file descriptors. Stop listening, so that later clients are
    // refused, but let the open connections finish.
    drop(listener);
    while connections.join_next().await.is_some() {}
}

async fn serve_client(mut client: TcpStream, network: Arc<Network>, to: SocketAddr) {
    let result = relay(&mut client, network, to).await;
    if result.is_err() {
        // Pass the error on to the client as a TCP reset. This fails only if the client has already
        // disconnected.
        let _ = SockRef::from(&client).set_linger(Some(Duration::ZERO));
    }
}

/// Connects to `to`, and copies data in both directions until both sides have closed.
async fn relay(client: &mut TcpStream, network: Arc<Network>, to: SocketAddr) -> io::Result<()> {
    let mut server = network.connect(TEST_MEMBER, to).await?;
    server.set_nodelay(true)?;
    client.set_nodelay(true)?;

    tokio::io::copy_bidirectional(client, &mut server).await?;
    Ok(())
}
