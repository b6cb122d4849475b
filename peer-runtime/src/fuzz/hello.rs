//! Fuzzes the hello message of an incoming connection. The origin must accept it only with the
//! correct token.

use peer_node::protocol::wire::MAGIC;
use peer_node::protocol::wire::frame::INITIAL_BUFFER_BYTES;

use super::stream::ReadSizes;
use crate::link::handshake::{HandshakeStep, TcpHandshake, read_hello};

/// The expected token. It is invalid UTF-8, so that no name in a message can contain it.
pub(super) const TOKEN: [u8; 32] = *b"\xfftoken of the fuzzed hello 0123\xfe";

/// Fuzzes the handshake. The first input byte seeds the read sizes, the second selects a bit of the
/// token to flip, and the rest is the data that the connecting side sends.
pub fn hello(input: &[u8]) -> bool {
    let Some((&[cuts, bit], bytes)) = input.split_first_chunk() else {
        return false;
    };
    let checked = run_handshake(bytes, &TOKEN, ReadSizes::new(cuts));
    for cuts in [ReadSizes::WHOLE, ReadSizes::BYTE_BY_BYTE] {
        assert_eq!(checked, run_handshake(bytes, &TOKEN, cuts));
    }
    // Strip `MAGIC` and the length prefix. `read_hello` does not get them either when the `Hello`
    // message arrives over standard output.
    let frame = bytes
        .strip_prefix(MAGIC)
        .and_then(|bytes| bytes.get(4..))
        .unwrap_or(bytes);
    let read = read_hello(frame, &TOKEN);
    assert!(
        read.as_ref().err().is_none_or(|why| why.len() < 1000),
        "{read:?}"
    );
    let length = bytes
        .strip_prefix(MAGIC)
        .and_then(|bytes| bytes.first_chunk())
        .map(|four| u32::from_be_bytes(*four));
    assert!(
        length <= Some(1024) || checked == HandshakeStep::Refused,
        "a hello of {length:?} bytes: {checked:?}"
    );

    let HandshakeStep::Authenticated(hello) = checked else {
        return false;
    };
    assert!(bytes.starts_with(MAGIC), "accepted without the magic");
    assert_eq!(read, Ok(hello));
    let accepts = |bytes: &[u8], token| {
        matches!(
            run_handshake(bytes, token, ReadSizes::WHOLE),
            HandshakeStep::Authenticated(_)
        )
    };
    let (at, bit) = (usize::from(bit) / 8, 1 << (bit % 8));
    let mut other = TOKEN;
    other[at] ^= bit;
    assert!(
        !accepts(bytes, &other) && read_hello(frame, &other).is_err(),
        "another token was as good"
    );
    let mut forged = bytes.to_vec();
    let places = bytes
        .windows(TOKEN.len())
        .enumerate()
        .filter(|(_, window)| *window == TOKEN);
    places.for_each(|(place, _)| forged[place + at] ^= bit);
    assert!(
        !accepts(&forged, &TOKEN),
        "accepted without the token, or with one that is wrong in one bit"
    );
    true
}

/// Returns the result of a handshake in which the connecting side sends `bytes`.
fn run_handshake(mut bytes: &[u8], token: &[u8; 32], mut cuts: ReadSizes) -> HandshakeStep {
    let mut handshake = TcpHandshake::new();
    loop {
        match handshake.check(token) {
            HandshakeStep::Unfinished if !bytes.is_empty() => {}
            checked => return checked,
        }
        let spare = handshake.unfilled_mut();
        assert!(
            !spare.is_empty(),
            "nowhere to put {} more bytes",
            bytes.len()
        );
        let piece = cuts.next_size().min(spare.len()).min(bytes.len());
        spare[..piece].copy_from_slice(&bytes[..piece]);
        bytes = &bytes[piece..];
        handshake.mark_filled(piece);
        assert!(
            handshake.buffer_size() <= INITIAL_BUFFER_BYTES,
            "a stranger was given room for {} bytes",
            handshake.buffer_size()
        );
    }
}
