//! A server that performs the steps that a client sends. Its argument is its port.

use std::io::{self, Read};
use std::net::TcpListener;

fn main() -> io::Result<()> {
    adoption::perform(&std::env::var("BEFORE_ENTER").unwrap_or_default());
    let _node = peer::node::enter();
    // Lasts until the test ends the input, if the test feeds it.
    io::stdin().read_to_end(&mut Vec::new())?;
    tracing_subscriber::fmt().init();
    let port: u16 = std::env::args()
        .nth(1)
        .and_then(|port| port.parse().ok())
        .unwrap_or(0);
    let listener = TcpListener::bind((
        std::env::var("ADDRESS").as_deref().unwrap_or("127.0.0.1"),
        port,
    ))?;
    tracing::info!(port, "listening");
    loop {
        let (client, _) = listener.accept()?;
        adoption::perform(&io::read_to_string(&client)?);
    }
}
