//! Fuzzes the payload codec that identical builds use. It must read and write exactly the same bytes as postcard.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::IpAddr;

use peer_node::api::codec;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// A type that covers every kind of value in serde's data model.
#[derive(Debug, Serialize, Deserialize)]
enum Value {
    Unit,
    Rows(Vec<Vec<u8>>),
    Entry { key: String, data: Option<Vec<u8>> },
    Map(BTreeMap<Vec<u8>, Result<Box<[u8]>, ()>>),
    Structs(Structs),
    Integers((i8, i16, i32, i64, i128), (u16, u32, u64, u128)),
    Scalars(bool, char, f32, f64, IpAddr),
    NotByteVectors(Vec<i8>, VecDeque<u8>, [u8; 2], #[serde(deserialize_with = "reversed")] Vec<u8>),
}

#[derive(Debug, Serialize, Deserialize)]
struct Structs {
    pair: Pair,
}

#[derive(Debug, Serialize, Deserialize)]
struct Pair(Marker, Wrapper);

#[derive(Debug, Serialize, Deserialize)]
struct Marker;

#[derive(Debug, Serialize, Deserialize)]
struct Wrapper(Vec<u8>);

/// Deserializes a `Vec<u8>` through a custom visitor, as user code might.
fn reversed<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    struct Reversed;
    impl<'de> Visitor<'de> for Reversed {
        type Value = Vec<u8>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("bytes")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<u8>, A::Error> {
            let mut bytes = VecDeque::new();
            while let Some(byte) = items.next_element()? {
                bytes.push_front(byte);
            }
            Ok(bytes.into())
        }
    }
    from.deserialize_seq(Reversed)
}

/// Decodes a payload with this crate and with postcard, and encodes it again with both.
pub fn payloads(bytes: &[u8]) -> bool {
    let mut rest = bytes;
    let ours = codec::take::<Value>(&mut rest).map(|value| (value, rest)).map_err(|error| error.to_string());
    let theirs = postcard::take_from_bytes::<Value>(bytes).map_err(|error| error.to_string());
    // Compare the debug output, since NaN does not equal itself.
    assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
    let Ok((value, _)) = ours else { return false };
    assert_eq!(Ok(codec::encoded(&value)), postcard::to_extend(&value, Vec::new()));
    true
}

#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    let values = [
        Value::Unit,
        Value::Rows([0, 1, 127, 128].map(|length| vec![200; length]).into()),
        Value::Entry { key: "é".to_owned(), data: Some(vec![1, 255]) },
        Value::Entry { key: String::new(), data: None },
        Value::Map([(vec![1], Ok([2, 200].into())), (vec![3], Err(()))].into()),
        Value::Structs(Structs { pair: Pair(Marker, Wrapper(vec![9])) }),
        Value::Integers((-1, -300, i32::MIN, i64::MAX, i128::MIN), (300, 1, u64::MAX, u128::MAX)),
        Value::Scalars(true, '日', 0.5, -2.0, [127, 0, 0, 1].into()),
        Value::NotByteVectors(vec![-1], [1, 200].into(), [3, 4], vec![5, 6]),
    ];
    values.iter().map(|value| postcard::to_extend(value, Vec::new()).unwrap()).collect()
}
