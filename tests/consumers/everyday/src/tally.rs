//! A client for `tally`, the server of this crate.

use std::io;

use crate::lines::Lines;

/// Sends one request on a new connection, and waits for its reply without a time limit.
pub async fn ask(port: u16, request: &str) -> io::Result<String> {
    let mut lines = Lines::connect(port).await?;
    lines.write(&format!("{request}\n")).await?;
    let reply = lines.read().await?;
    if reply.starts_with("error ") {
        Err(io::Error::other(reply))
    } else {
        Ok(reply)
    }
}
