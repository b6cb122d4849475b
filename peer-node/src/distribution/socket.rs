//! Reads and writes the messages of the EPMD protocol and the handshake. Each message has a
//! two-byte length prefix.

use std::io;

use tokio::net::TcpStream;

/// The maximum message size, in bytes. It leaves room for a node name of 255 characters, which
/// needs up to 1020 bytes.
const MAX_MESSAGE_BYTES: usize = 2048;

/// Reads exactly `bytes.len()` bytes. Fails if the connection closes first.
pub(super) async fn read_exact(stream: &TcpStream, bytes: &mut [u8]) -> io::Result<()> {
    let mut filled = 0;
    while filled < bytes.len() {
        stream.readable().await?;
        match stream.try_read(&mut bytes[filled..]) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(byte_count) => filled += byte_count,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

pub(super) async fn read_array<const N: usize>(stream: &TcpStream) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    read_exact(stream, &mut bytes).await?;
    Ok(bytes)
}

pub(super) async fn read_message(stream: &TcpStream) -> io::Result<Vec<u8>> {
    let prefix = read_array(stream).await?;
    let length = usize::from(u16::from_be_bytes(prefix));
    if length > MAX_MESSAGE_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("it sent a message of {length} bytes"),
        ));
    }

    let mut bytes = vec![0; length];
    read_exact(stream, &mut bytes).await?;
    Ok(bytes)
}

/// Reads until the other side closes the connection, at most `max_length` bytes.
pub(super) async fn read_to_end(stream: &TcpStream, max_length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut byte = [0];
    while bytes.len() < max_length {
        match read_exact(stream, &mut byte).await {
            Ok(()) => bytes.push(byte[0]),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
            Err(error) => return Err(error),
        }
    }
    Ok(bytes)
}

pub(super) async fn write_all(stream: &TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        stream.writable().await?;
        match stream.try_write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Writes a message, preceded by its length. Fails if that length does not fit into the prefix,
/// which only a node name in the message can cause.
pub(super) async fn write_message(stream: &TcpStream, message: &[u8]) -> io::Result<()> {
    let length =
        u16::try_from(message.len()).map_err(|_| io::Error::other("the name is too long"))?;
    write_all(stream, &[&length.to_be_bytes()[..], message].concat()).await
}
