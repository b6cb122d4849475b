//! A plain `#[test]` whose helper lets `peer` start a `Command`. Needs `redis-server`.

use std::process::Command;

use peer::prelude::*;

struct Server {
    peer: Peer,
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
        Self {
            peer: peer::block_on(ct_peer!(options)).expect("the server starts"),
            port,
        }
    }
}

// Only needed if a server must end before its test does, as with a fixed port.
impl Drop for Server {
    fn drop(&mut self) {
        let _ = peer::block_on(self.peer.stop());
    }
}

#[test] // unchanged
fn the_server_listens() {
    let server = Server::start();
    std::net::TcpStream::connect(("127.0.0.1", server.port)).unwrap();
}
