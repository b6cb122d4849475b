//! An EPMD server inside this process, so that test runs neither use the machine's EPMD nor leave a
//! daemon behind.
//!
//! This library never starts the EPMD daemon, which would outlive the test and listen on all
//! interfaces. Unlike `erl`, the Rust peer of an Erlang origin does not start it either.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{ACCEPT_RETRY_DELAY, Deadline, EPMD_TIMEOUT};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::{
    HANDSHAKE_VERSION, NAMES_REQUEST, PORT_REQUEST, PORT_RESPONSE, REGISTER_REQUEST,
    REGISTER_RESPONSE, SHORT_REGISTER_RESPONSE,
};
use crate::distribution::{handshake, socket};

/// An EPMD server on a free port of the loopback interface. Dropping this value stops the server.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) port: u16,
    names: RegisteredNodes,
    /// The IP addresses on which the server listens.
    addresses: tokio::sync::Mutex<Vec<IpAddr>>,
    stop: watch::Sender<bool>,
}

#[derive(Debug)]
struct RegisteredNode {
    port: u16,
    /// The rest of the registration: node type, protocol, versions, name and extra data. Lookups
    /// return these bytes unchanged.
    rest: Vec<u8>,
}

type RegisteredNodes = Arc<Mutex<HashMap<Vec<u8>, RegisteredNode>>>;

static SHARED_SERVER: Mutex<Weak<Server>> = Mutex::new(Weak::new());

/// Makes the shared EPMD also listen on `ip`, because Erlang looks for a node's EPMD at the address
/// of the node's host. Does nothing if `port` is not the port of the shared EPMD.
pub(crate) async fn also_listen_on(port: u16, ip: IpAddr) -> io::Result<()> {
    let Some(server) = SHARED_SERVER
        .lock()
        .upgrade()
        .filter(|server| server.port == port)
    else {
        return Ok(());
    };
    let mut addresses = server.addresses.lock().await;
    if !addresses.contains(&ip) {
        spawn_accept_loop(&server, TcpListener::bind((ip, port)).await?);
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
    let started = Arc::new(start().await?);
    let mut shared = SHARED_SERVER.lock();
    // Another node may have started a shared EPMD in the meantime.
    Ok(shared.upgrade().unwrap_or_else(|| {
        *shared = Arc::downgrade(&started);
        started
    }))
}

pub(crate) async fn start() -> io::Result<Server> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    let addresses = vec![Ipv4Addr::LOCALHOST.into()].into();
    let server = Server {
        port,
        names: RegisteredNodes::default(),
        addresses,
        stop: watch::channel(false).0,
    };
    spawn_accept_loop(&server, listener);
    Ok(server)
}

fn spawn_accept_loop(server: &Server, listener: TcpListener) {
    let (port, names, stopped) = (
        server.port,
        Arc::clone(&server.names),
        server.stop.subscribe(),
    );
    io_thread::spawn(async move {
        let mut until = stopped.clone();
        loop {
            let accepted = tokio::select! {
                () = io_thread::wait_until_set(&mut until) => return,
                accepted = listener.accept() => accepted,
            };
            let Ok((stream, _)) = accepted else {
                // `accept` most likely failed because this process is out of file descriptors, so
                // wait before retrying.
                Deadline::after(ACCEPT_RETRY_DELAY).wait().await;
                continue;
            };
            let (names, mut until) = (names.clone(), stopped.clone());
            io_thread::spawn(async move {
                tokio::select! {
                    () = io_thread::wait_until_set(&mut until) => {}
                    // Ignore errors: a client that has disconnected needs no answer.
                    _ = serve(&stream, port, &names) => {}
                }
            });
        }
    });
}

async fn serve(stream: &TcpStream, port: u16, names: &RegisteredNodes) -> io::Result<()> {
    let Some(request) =
        io_thread::within(Deadline::after(EPMD_TIMEOUT), socket::read_message(stream)).await
    else {
        return Ok(());
    };
    let request = request?;
    match request.split_first() {
        Some((&REGISTER_REQUEST, registration)) => {
            return register(stream, registration, names).await;
        }
        Some((&PORT_REQUEST, name)) => {
            let answer = names.lock().get(name).map(|node| {
                [
                    &[PORT_RESPONSE, 0][..],
                    &node.port.to_be_bytes(),
                    &node.rest,
                ]
                .concat()
            });
            socket::write_all(stream, &answer.unwrap_or_else(|| vec![PORT_RESPONSE, 1])).await
        }
        Some((&NAMES_REQUEST, _)) => {
            let mut answer = u32::from(port).to_be_bytes().to_vec();
            for (name, node) in &*names.lock() {
                answer.extend(
                    format!(
                        "name {} at port {}\n",
                        String::from_utf8_lossy(name),
                        node.port
                    )
                    .bytes(),
                );
            }
            socket::write_all(stream, &answer).await
        }
        _ => Ok(()),
    }
}

/// Registers a node name, and keeps it registered until the client closes the connection.
async fn register(
    stream: &TcpStream,
    registration: &[u8],
    names: &RegisteredNodes,
) -> io::Result<()> {
    let Some((name, node)) = parse_registration(registration) else {
        return Ok(());
    };
    let creation = handshake::random_creation();
    let is_long = node
        .rest
        .get(2..4)
        .is_some_and(|highest| highest >= &HANDSHAKE_VERSION.to_be_bytes()[..]);
    let is_free = {
        let mut names = names.lock();
        let is_free = !names.contains_key(&name);
        if is_free {
            names.insert(name.clone(), node);
        }
        is_free
    };
    let result = u8::from(!is_free);
    let answer = if is_long {
        [&[REGISTER_RESPONSE, result][..], &creation.to_be_bytes()].concat()
    } else {
        vec![SHORT_REGISTER_RESPONSE, result, 0, 1]
    };
    let mut ended = socket::write_all(stream, &answer).await;
    while is_free && ended.is_ok() {
        ended = socket::read_exact(stream, &mut [0]).await;
    }
    if is_free {
        names.lock().remove(&name);
    }
    ended
}

fn parse_registration(registration: &[u8]) -> Option<(Vec<u8>, RegisteredNode)> {
    let (port, rest) = registration.split_first_chunk()?;
    let (length, name) = rest.get(6..)?.split_first_chunk()?;
    let name = name.get(..u16::from_be_bytes(*length).into())?;
    // Reject whitespace in names, because EPMD's name list has one line per name.
    let is_plain = !name.is_empty() && !name.iter().any(u8::is_ascii_whitespace);
    let node = RegisteredNode {
        port: u16::from_be_bytes(*port),
        rest: rest.to_vec(),
    };
    is_plain.then(|| (name.to_vec(), node))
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
