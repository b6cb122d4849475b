//! A plain `#[test]` whose helper lets `peer` start a `Command`. Needs `redis-server`.

use std::process::Command;

use peer::PeerGuard;
use peer::prelude::*;

struct Server {
    // Stops the server when it is dropped. Without a guard, the server ends with its test.
    _peer: PeerGuard,
    port: u16,
}

impl Server {
    fn start() -> Self {
        let port = free_port().expect("a port is free"); // instead of a fixed port
        let mut command = Command::new("redis-server");
        command.args(["--port", &port.to_string()]);
        // Instead of `command.spawn()` and a sleep: `ct_peer!` starts the server, and waits until
        // it is ready.
        let options = StartOptions::from(command)
            .own_dir(true)
            .ready(Ready::Tcp(port));
        let peer = peer::block_on(ct_peer!(options)).expect("the server starts");
        Self {
            _peer: PeerGuard::new(peer),
            port,
        }
    }
}

#[test] // unchanged
fn the_server_listens() {
    let server = Server::start();
    std::net::TcpStream::connect(("127.0.0.1", server.port)).unwrap();
}
