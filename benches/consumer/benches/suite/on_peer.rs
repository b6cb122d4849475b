//! The same suite after the first step of its migration.

mod tests;

use peer::block_on;
use peer::prelude::*;

struct Redis {
    peer: Peer,
    port: u16,
}

impl Redis {
    fn start() -> Self {
        let port = free_port().unwrap();
        let start = ct_peer!({
            program: "redis-server",
            args: ["--save", "", "--port", port],
            own_dir: true,
            ready: Ready::Tcp(port),
        });
        Self {
            peer: block_on(start).unwrap(),
            port,
        }
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        block_on(self.peer.kill()).unwrap();
    }
}
