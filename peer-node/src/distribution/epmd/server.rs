//! An EPMD server inside this process, so that test runs neither use the machine's EPMD nor leave a
//! daemon behind.
//!
//! This library never starts the EPMD daemon, which would outlive the test and listen on all
//! interfaces. Unlike `erl`, the Rust peer of an Erlang origin does not start it either.
//!
//! EPMD is Erlang's port mapper daemon: nodes register their ports with it, and look up those of
//! others. Each registration gets a *creation number*, which tells it from earlier nodes with the
//! same name.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{ACCEPT_RETRY_DELAY, Deadline, EPMD_TIMEOUT};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::{
    FAILURE, HANDSHAKE_VERSION, NAMES_REQUEST, PORT_REQUEST, PORT_RESPONSE, REGISTER_REQUEST,
    REGISTER_RESPONSE, SHORT_REGISTER_RESPONSE, SUCCESS,
};
use crate::distribution::{handshake, socket};

/// An EPMD server on a free port of the loopback interface. Dropping this value stops the server.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) port: u16,
    names: RegisteredNodes,
    /// The IP addresses on which the server listens.
    addresses: tokio::sync::Mutex<Vec<IpAddr>>,
    /// Dropping this sender ends all tasks of the server. Its flag is never set, but
    /// `wait_until_set` also returns when the sender is gone.
    stop_tx: watch::Sender<bool>,
}

#[derive(Debug)]
struct RegisteredNode {
    port: u16,
    /// The rest of the registration: node type, protocol, versions, name and extra data. Lookups
    /// return these bytes unchanged.
    rest: Vec<u8>,
}

/// The positions of two big-endian `u16` fields in [`RegisteredNode::rest`].
const HIGHEST_VERSION_OFFSET: usize = 2;
const NAME_LENGTH_OFFSET: usize = 6;

impl RegisteredNode {
    /// Whether the node is recent enough to read a creation number of four bytes.
    fn supports_long_creation(&self) -> bool {
        read_u16(&self.rest, HIGHEST_VERSION_OFFSET)
            .is_some_and(|version| version >= HANDSHAKE_VERSION)
    }
}

type RegisteredNodes = Arc<Mutex<HashMap<Vec<u8>, RegisteredNode>>>;

static SHARED_SERVER: Mutex<Weak<Server>> = Mutex::new(Weak::new());

/// Makes the shared EPMD also listen on `ip`, because Erlang looks for a node's EPMD at the address
/// of the node's host. Does nothing if `port` is not the port of the shared EPMD.
pub(crate) async fn also_listen_on(port: u16, ip: IpAddr) -> io::Result<()> {
    let Some(server) = SHARED_SERVER.lock().upgrade() else {
        return Ok(());
    };
    if server.port != port {
        return Ok(());
    }

    let mut addresses = server.addresses.lock().await;
    if !addresses.contains(&ip) {
        let listener = TcpListener::bind((ip, port)).await?;
        spawn_accept_loop(&server, listener);
        addresses.push(ip);
    }
    Ok(())
}

/// Returns the EPMD that all nodes of this process share, and starts it if necessary. Must be
/// called on the I/O thread.
pub(crate) async fn get_or_start_shared() -> io::Result<Arc<Server>> {
    if let Some(server) = SHARED_SERVER.lock().upgrade() {
        return Ok(server);
    }
    let new_server = Arc::new(start().await?);

    let mut shared = SHARED_SERVER.lock();
    // Another node may have started a shared EPMD in the meantime.
    if let Some(server) = shared.upgrade() {
        return Ok(server);
    }
    *shared = Arc::downgrade(&new_server);
    Ok(new_server)
}

pub(crate) async fn start() -> io::Result<Server> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (stop_tx, _) = watch::channel(false);
    let server = Server {
        port: listener.local_addr()?.port(),
        names: RegisteredNodes::default(),
        addresses: tokio::sync::Mutex::new(vec![Ipv4Addr::LOCALHOST.into()]),
        stop_tx,
    };

    spawn_accept_loop(&server, listener);
    Ok(server)
}

fn spawn_accept_loop(server: &Server, listener: TcpListener) {
    let port = server.port;
    let names = Arc::clone(&server.names);
    let mut stop_rx = server.stop_tx.subscribe();

    io_thread::spawn(async move {
        loop {
            let accepted = tokio::select! {
                () = io_thread::wait_until_set(&mut stop_rx) => return,
                accepted = listener.accept() => accepted,
            };
            let Ok((stream, _)) = accepted else {
                // `accept` most likely failed because this process is out of file descriptors, so
                // wait before retrying.
                Deadline::after(ACCEPT_RETRY_DELAY).wait().await;
                continue;
            };

            let names = Arc::clone(&names);
            let mut stop_rx = stop_rx.clone();
            io_thread::spawn(async move {
                tokio::select! {
                    () = io_thread::wait_until_set(&mut stop_rx) => {}
                    // Ignore errors: a client that has disconnected needs no answer.
                    _ = serve(&stream, port, &names) => {}
                }
            });
        }
    });
}

/// Answers the one request of a client. `epmd_port` is the port of this server.
async fn serve(stream: &TcpStream, epmd_port: u16, names: &RegisteredNodes) -> io::Result<()> {
    let deadline = Deadline::after(EPMD_TIMEOUT);
    let request = match io_thread::within(deadline, socket::read_message(stream)).await {
        Some(request) => request?,
        None => return Ok(()),
    };

    match request.as_slice() {
        [REGISTER_REQUEST, registration @ ..] => register(stream, registration, names).await,
        [PORT_REQUEST, name @ ..] => socket::write_all(stream, &port_response(name, names)).await,
        [NAMES_REQUEST, ..] => socket::write_all(stream, &names_response(epmd_port, names)).await,
        _ => Ok(()),
    }
}

fn port_response(name: &[u8], names: &RegisteredNodes) -> Vec<u8> {
    let names = names.lock();
    let Some(node) = names.get(name) else {
        return vec![PORT_RESPONSE, FAILURE];
    };

    let mut response = vec![PORT_RESPONSE, SUCCESS];
    response.extend(node.port.to_be_bytes());
    response.extend(&node.rest);
    response
}

/// Lists all nodes. The protocol puts the server's own port before the lines.
fn names_response(epmd_port: u16, names: &RegisteredNodes) -> Vec<u8> {
    let mut response = u32::from(epmd_port).to_be_bytes().to_vec();
    for (name, node) in names.lock().iter() {
        let name = String::from_utf8_lossy(name);
        let line = format!("name {name} at port {}\n", node.port);
        response.extend(line.bytes());
    }
    response
}

/// Registers a node name, and keeps it registered until the client closes the connection. Refuses a
/// name that is taken, and does not answer a malformed request.
async fn register(
    stream: &TcpStream,
    registration: &[u8],
    names: &RegisteredNodes,
) -> io::Result<()> {
    let Some((name, node)) = parse_registration(registration) else {
        return Ok(());
    };
    let creation = handshake::random_creation();
    let supports_long_creation = node.supports_long_creation();

    let result_code = match names.lock().entry(name.clone()) {
        Entry::Occupied(_) => FAILURE,
        Entry::Vacant(entry) => {
            entry.insert(node);
            SUCCESS
        }
    };
    let response = if supports_long_creation {
        [
            &[REGISTER_RESPONSE, result_code][..],
            &creation.to_be_bytes(),
        ]
        .concat()
    } else {
        // An older node always gets the creation number 1.
        vec![SHORT_REGISTER_RESPONSE, result_code, 0, 1]
    };
    let mut io_result = socket::write_all(stream, &response).await;

    if result_code == SUCCESS {
        // Discard all input until the connection ends.
        while io_result.is_ok() {
            io_result = socket::read_exact(stream, &mut [0]).await;
        }
        names.lock().remove(&name);
    }
    io_result
}

/// Returns the name and the record of a node, or `None` if the registration is invalid.
fn parse_registration(registration: &[u8]) -> Option<(Vec<u8>, RegisteredNode)> {
    let (port, rest) = registration.split_first_chunk()?;
    let name_length = usize::from(read_u16(rest, NAME_LENGTH_OFFSET)?);
    let name_start = NAME_LENGTH_OFFSET + size_of::<u16>();
    let name = rest.get(name_start..name_start + name_length)?;

    // Reject whitespace in names, because EPMD's name list has one line per name.
    if name.is_empty() || name.iter().any(u8::is_ascii_whitespace) {
        return None;
    }

    let node = RegisteredNode {
        port: u16::from_be_bytes(*port),
        rest: rest.to_vec(),
    };
    Some((name.to_vec(), node))
}

fn read_u16(bytes: &[u8], offset: usize) -> Option<u16> {
    let field = bytes.get(offset..)?.first_chunk()?;
    Some(u16::from_be_bytes(*field))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::distribution::epmd;

    #[test]
    fn a_name_is_registered_once_and_can_be_taken_again() {
        let test = async {
            let server = start().await?;
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, server.port));

            let first = epmd::register(address, "first", 1234).await?.unwrap();
            assert!(first.creation > 3);
            assert!(epmd::register(address, "first", 1235).await?.is_none());
            assert_eq!(epmd::find_port(address, "first").await?, Some(1234));
            assert_eq!(epmd::find_port(address, "second").await?, None);
            assert_eq!(epmd::names(address).await?, ["first"]);

            drop(first);
            while epmd::find_port(address, "first").await?.is_some() {}
            assert!(epmd::register(address, "first", 1235).await?.is_some());
            Ok::<(), io::Error>(())
        };
        peer_base::util::threads::block_on(io_thread::run(test))
            .unwrap()
            .unwrap();
    }

    #[test]
    fn broken_registrations_are_refused() {
        let whole = [
            &[1, 2, epmd::HIDDEN_NODE_TYPE, 0, 0, 6, 0, 6, 0, 1][..],
            b"a\0\0",
        ]
        .concat();
        assert_eq!(parse_registration(&whole).unwrap().0, b"a");
        for cut in 0..11 {
            assert!(parse_registration(&whole[..cut]).is_none());
        }
    }
}
