//! HTTP with one request for each connection.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A status and a body.
pub type Reply = (u16, String);

/// Returns the first line and the body of a message.
pub async fn read(stream: &mut TcpStream) -> io::Result<(String, String)> {
    let mut lines = BufReader::new(stream).lines();
    let first = lines
        .next_line()
        .await?
        .ok_or_else(|| io::Error::other("connection closed before message"))?;
    let mut length = 0;
    while let Some(header) = lines.next_line().await?.filter(|line| !line.is_empty()) {
        if let Some(value) = header.to_lowercase().strip_prefix("content-length: ") {
            length = value.parse().map_err(io::Error::other)?;
        }
    }
    let mut body = String::new();
    lines
        .into_inner()
        .take(length)
        .read_to_string(&mut body)
        .await?;
    Ok((first, body))
}

pub async fn write(stream: &mut TcpStream, first: &str, body: &str) -> io::Result<()> {
    stream
        .write_all(format!("{first}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())
        .await
}

/// Sends a request such as `GET /health`.
pub async fn send(port: u16, request: &str, body: &str) -> io::Result<Reply> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    write(&mut stream, &format!("{request} HTTP/1.0"), body).await?;
    let (first, body) = read(&mut stream).await?;
    Ok((
        first
            .split(' ')
            .nth(1)
            .unwrap_or_default()
            .parse()
            .map_err(io::Error::other)?,
        body,
    ))
}
