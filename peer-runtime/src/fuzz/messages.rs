//! Fuzzes the messages in both directions. Any input must decode to a message or an error, and a
//! decoded message must survive a round trip through the encoder.

use std::collections::BTreeMap;

use peer_node::api::codec::Encoding;
use peer_node::api::value::Decoded;
use peer_node::protocol::wire::message::{self, ToOrigin, ToPeer};

use super::stream::LENGTH_PREFIX_BYTES;
use crate::link::legacy_protocol;

/// Checks the decoder of one message type, and returns the message with its payload if the bytes
/// decode. This is a macro because messages borrow from buffers with different lifetimes.
macro_rules! check {
    ($message:ty, $bytes:expr) => {{
        let bytes: &[u8] = $bytes;
        match message::decode::<$message>(bytes) {
            Err(problem) => {
                assert!(problem.to_string().len() < 200, "{problem}");
                None
            }
            Ok((message, payload)) => {
                let header_len = bytes.len() - payload.len();
                assert_eq!(
                    payload,
                    &bytes[header_len..],
                    "the payload is not what follows the header"
                );

                // The header decodes without the payload, and fails to decode without its last
                // byte.
                let alone =
                    message::decode::<$message>(&bytes[..header_len]).expect("the header alone");
                assert_eq!(alone, (message.clone(), &[][..]));
                assert!(
                    header_len == 0
                        || message::decode::<$message>(&bytes[..header_len - 1]).is_err()
                );

                let mut again = Vec::new();
                message::append(&mut again, u32::MAX as usize, &message, payload)
                    .expect("no limit");
                let same = message::decode::<$message>(&again[LENGTH_PREFIX_BYTES..])
                    .expect("what was encoded can be decoded");
                assert_eq!(same, (message.clone(), payload));
                Some((message, payload))
            }
        }
    }};
}

/// Checks the decoders of messages. The input is the content of a frame.
///
/// Returns whether it is a message in either direction.
pub fn messages(input: &[u8]) -> bool {
    // This decoder is only checked for panics.
    let _ = legacy_protocol::decode_panic(input);
    let to_peer = check!(ToPeer<'_>, input);
    let to_origin = check!(ToOrigin<'_>, input);

    if let Some((ToPeer::Boot(spec), _)) = &to_peer {
        let shown = format!("{spec:?}");
        assert!(
            !shown.contains(&format!("{:?}", spec.token)),
            "the token is shown: {shown}"
        );
    }

    match (to_peer, to_origin) {
        (Some((_, payload)), _) | (None, Some((_, payload))) => {
            check_payload(payload);
            true
        }
        (None, None) => false,
    }
}

/// A payload type that resembles users' types and contains many kinds of values.
pub(super) type SamplePayload = (
    String,
    Vec<u64>,
    i16,
    BTreeMap<String, Vec<Option<f64>>>,
    Result<(bool, u128), char>,
);

/// A decoded value must survive another round trip, in either encoding. Compares bytes, since NaN
/// does not equal itself.
fn check_payload(bytes: &[u8]) {
    for encoding in [Encoding::Postcard, Encoding::MessagePack] {
        let Ok(Decoded { value, .. }) = encoding.decode::<SamplePayload>(bytes) else {
            continue;
        };

        let mut once = Vec::new();
        encoding
            .append(&value, &mut once)
            .expect("what was decoded can be encoded");
        let again: SamplePayload = encoding
            .decode(&once)
            .expect("what was encoded can be decoded")
            .value;

        let mut twice = Vec::new();
        encoding.append(&again, &mut twice).expect("and again");
        assert_eq!(once, twice, "{encoding:?}: {value:?}");
    }
}
