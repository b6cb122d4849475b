//! Fuzzes the hello message of an incoming connection. The origin must accept it only with the
//! correct token.

use peer_node::protocol::wire::MAGIC;
use peer_node::protocol::wire::frame::INITIAL_BUFFER_BYTES;

use super::stream::{LENGTH_PREFIX_BYTES, ReadSizes};
use crate::link::handshake::{HandshakeStep, TcpHandshake, read_hello};

/// The expected token. It is invalid UTF-8, so that no name in a message can contain it.
pub(super) const TOKEN: [u8; 32] = *b"\xfftoken of the fuzzed hello 0123\xfe";

/// The handshake must refuse a hello message that announces a greater length.
const MAX_HELLO_BYTES: u32 = 1024;

/// Fuzzes the handshake. The first input byte seeds the read sizes, the second selects a bit of the
/// token to flip, and the rest is the data that the connecting side sends.
///
/// Returns whether the handshake has accepted the connection.
pub fn hello(input: &[u8]) -> bool {
    let Some((&[seed, flipped_bit], bytes)) = input.split_first_chunk() else {
        return false;
    };

    let outcome = run_handshake(bytes, &TOKEN, ReadSizes::new(seed));
    for read_sizes in [ReadSizes::WHOLE, ReadSizes::BYTE_BY_BYTE] {
        assert_eq!(outcome, run_handshake(bytes, &TOKEN, read_sizes));
    }

    // Strip `MAGIC` and the length prefix. `read_hello` does not get them either when the `Hello`
    // message arrives over standard output.
    let after_magic = bytes.strip_prefix(MAGIC).unwrap_or_default();
    let frame = after_magic.get(LENGTH_PREFIX_BYTES..).unwrap_or(bytes);
    let parsed = read_hello(frame, &TOKEN);
    // An error must stay short, however long the input is.
    if let Err(problem) = &parsed {
        assert!(problem.len() < 1000, "{parsed:?}");
    }

    let length = after_magic.first_chunk().copied().map(u32::from_be_bytes);
    assert!(
        length <= Some(MAX_HELLO_BYTES) || outcome == HandshakeStep::Refused,
        "a hello of {length:?} bytes: {outcome:?}"
    );

    let HandshakeStep::Authenticated(hello) = outcome else {
        return false;
    };
    assert!(bytes.starts_with(MAGIC), "accepted without the magic");
    assert_eq!(parsed, Ok(hello));
    check_wrong_token(bytes, frame, flipped_bit);
    true
}

/// Checks that an accepted hello is refused if one bit differs, either in the expected token or in
/// the token that is sent. `frame` is the part of `bytes` that holds the message.
fn check_wrong_token(bytes: &[u8], frame: &[u8], flipped_bit: u8) {
    let byte_index = usize::from(flipped_bit) / 8;
    let mask = 1 << (flipped_bit % 8);

    let mut other_token = TOKEN;
    other_token[byte_index] ^= mask;
    assert!(
        !accepts(bytes, &other_token) && read_hello(frame, &other_token).is_err(),
        "another token was as good"
    );

    let mut forged = bytes.to_vec();
    for (offset, window) in bytes.windows(TOKEN.len()).enumerate() {
        if window == TOKEN {
            forged[offset + byte_index] ^= mask;
        }
    }
    assert!(
        !accepts(&forged, &TOKEN),
        "accepted without the token, or with one that is wrong in one bit"
    );
}

fn accepts(bytes: &[u8], token: &[u8; 32]) -> bool {
    let outcome = run_handshake(bytes, token, ReadSizes::WHOLE);
    matches!(outcome, HandshakeStep::Authenticated(_))
}

/// Returns the result of a handshake in which the connecting side sends `bytes`.
fn run_handshake(mut bytes: &[u8], token: &[u8; 32], mut read_sizes: ReadSizes) -> HandshakeStep {
    let mut handshake = TcpHandshake::new();
    loop {
        match handshake.check(token) {
            HandshakeStep::Unfinished if !bytes.is_empty() => {}
            outcome => return outcome,
        }

        let length = read_sizes.read_into(handshake.unfilled_mut(), &mut bytes);
        handshake.mark_filled(length);
        assert!(
            handshake.buffer_size() <= INITIAL_BUFFER_BYTES,
            "a stranger was given room for {} bytes",
            handshake.buffer_size()
        );
    }
}
