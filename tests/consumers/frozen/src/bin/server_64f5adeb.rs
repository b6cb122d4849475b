//! A server that builds with 64f5adeb and every later release. `tests/release_64f5adeb/server.rs` starts it.

#[peer::remote]
fn address(port: u16) -> std::net::SocketAddr {
    peer::node::addr(port)
}

#[peer::remote]
fn crash() {
    std::process::abort()
}

fn main() {
    let _node = peer::node::enter();
    while peer::node::is_node() {
        std::thread::park();
    }
}
