//! Fuzzes the encoding of users' values.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::IpAddr;

use peer_node::api::value;
use serde::de::{IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// A type that covers every kind of value in serde's data model.
#[derive(Debug, Serialize, Deserialize)]
enum Value {
    Unit,
    Rows(Vec<Vec<u8>>),
    Entry {
        key: String,
        data: Option<Vec<u8>>,
    },
    Map(BTreeMap<Vec<u8>, Result<Box<[u8]>, ()>>),
    Structs(Structs),
    Integers((i8, i16, i32, i64, i128), (u16, u32, u64, u128)),
    Scalars(bool, char, f32, f64, IpAddr),
    NotByteVectors(
        Vec<i8>,
        VecDeque<u8>,
        [u8; 2],
        #[serde(deserialize_with = "reversed")] Vec<u8>,
    ),
    Options(Option<Option<()>>, Option<Box<Value>>),
    Tagged(Tagged),
    Renamed {
        #[serde(skip_serializing_if = "Option::is_none")]
        skipped: Option<u8>,
        #[serde(rename(serialize = "other"))]
        name: u8,
    },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Table {
        by_number: BTreeMap<i8, char>,
        #[serde(flatten)]
        structs: Structs,
    },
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

/// Deserializes a `Vec<u8>` backwards, through a custom visitor, as user code might.
fn reversed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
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

    deserializer.deserialize_seq(Reversed)
}

/// No decoder may panic, and a decoded value must survive further round trips.
pub fn payloads(bytes: &[u8]) -> bool {
    // A negative value is `false`, `None` or an `Err`, so the two recognisers must agree on errors.
    assert!(!value::is_err(bytes) || value::is_negative(bytes));
    // A description must stay short, however large the value is.
    assert!(value::describe(bytes).len() < 2_000);
    let _ = value::decode_by_name::<IgnoredAny>(bytes);
    let _ = value::decode_same_type::<Value>(bytes);

    let Ok(decoded) = value::decode::<Value>(bytes) else {
        return false;
    };
    let round_trip = |sent: &Value| {
        let bytes = value::encode(sent).expect("what was decoded can be encoded");
        value::decode::<Value>(&bytes).expect("what was encoded can be decoded")
    };
    // The second trip undoes `reversed`. Compare the debug output, since NaN does not equal itself.
    assert_eq!(
        format!("{:?}", round_trip(&round_trip(&decoded))),
        format!("{decoded:?}")
    );
    true
}

#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    let values = [
        Value::Unit,
        Value::Rows([0, 1, 127, 128].map(|length| vec![200; length]).into()),
        Value::Entry {
            key: "é".to_owned(),
            data: Some(vec![1, 255]),
        },
        Value::Entry {
            key: String::new(),
            data: None,
        },
        Value::Map([(vec![1], Ok([2, 200].into())), (vec![3], Err(()))].into()),
        Value::Structs(Structs {
            pair: Pair(Marker, Wrapper(vec![9])),
        }),
        Value::Integers(
            (-1, -300, i32::MIN, i64::MAX, i128::MIN),
            (300, 1, u64::MAX, u128::MAX),
        ),
        Value::Scalars(true, '日', 0.5, -2.0, [127, 0, 0, 1].into()),
        Value::NotByteVectors(vec![-1], [1, 200].into(), [3, 4], vec![5, 6]),
        Value::Options(
            Some(None),
            Some(Value::Options(Some(Some(())), None).into()),
        ),
        Value::Tagged(Tagged::Table {
            by_number: [(-1, 'a')].into(),
            structs: Structs {
                pair: Pair(Marker, Wrapper(vec![])),
            },
        }),
        Value::Renamed {
            skipped: None,
            name: 1,
        },
        Value::Renamed {
            skipped: Some(2),
            name: 1,
        },
    ];
    values
        .iter()
        .map(|seed| value::encode(seed).unwrap())
        .collect()
}
