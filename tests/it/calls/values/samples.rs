//! Random values over serde's data model and its attributes.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Sample {
    Unit,
    Unsigned(u8, u16, u32, u64),
    Signed(i8, i16, i32, i64),
    Floats(f32, f64),
    Text { letter: char, text: String },
    Bytes(Vec<u8>, [u8; 3], #[serde(with = "serde_bytes")] Vec<u8>),
    Options(Option<Option<Option<bool>>>, Option<()>, Option<Marker>),
    Address(SocketAddr),
    Json(Value),
    Status(Status),
    List(Vec<Sample>),
    Maybe(Option<Box<Sample>>),
    Outcome(Result<Box<Sample>, Id>),
    ByNumber(BTreeMap<i32, Sample>),
    ByStruct(BTreeMap<Status, Sample>),
    Internal(Box<Internal>),
    Adjacent(Box<Adjacent>),
    Untagged(Box<Untagged>),
    Flattened(Box<Flattened>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Marker;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Id(u16);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING-KEBAB-CASE")]
pub(super) struct Status {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) leader: Option<u8>,
    #[serde(rename = "the term", alias = "epoch")]
    pub(super) term: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) members: Vec<u8>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(super) enum Internal {
    Empty,
    Wrapped(Status),
    Fields { inner: Sample },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "t", content = "c", deny_unknown_fields)]
pub(super) enum Adjacent {
    Empty,
    Wrapped(Sample),
    Pair(bool, Sample),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Untagged {
    Number(i64),
    Text(String),
    Fields { inner: Sample },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Flattened {
    #[serde(flatten)]
    status: Status,
    #[serde(flatten)]
    rest: BTreeMap<String, Sample>,
}

/// Has the fields that serde itself cannot keep inside a tagged or flattened type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Case {
    wide: (u128, i128),
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "present"
    )]
    patch: Option<Option<u32>>,
    sample: Sample,
}

/// The usual way to tell JSON's `null` from a missing field.
pub(super) fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

pub(super) fn case(seed: u64) -> Case {
    let mut draw = Draw(StdRng::seed_from_u64(seed));
    Case {
        wide: (draw.number() as u128, draw.number()),
        patch: draw.one_of([None, Some(None), Some(Some(7))]),
        sample: draw.sample(4),
    }
}

/// Draws random values from a seeded generator.
struct Draw(StdRng);

impl Draw {
    fn one_of<T, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices.into_iter().nth(self.0.random_range(0..N)).unwrap()
    }

    fn up_to_three<T, C: FromIterator<T>>(&mut self, mut item: impl FnMut(&mut Self) -> T) -> C {
        (0..self.0.random_range(0..4)).map(|_| item(self)).collect()
    }

    fn number(&mut self) -> i128 {
        let of_any_length = self.0.random::<i128>() >> self.0.random_range(0..128);
        self.one_of([
            of_any_length,
            of_any_length,
            0,
            -1,
            i64::MIN.into(),
            i128::MIN,
            i128::MAX,
        ])
    }

    fn float(&mut self) -> f64 {
        let any = f64::from_bits(self.0.random());
        self.one_of([any, 0.1, -0.0, f64::NAN, f64::NEG_INFINITY])
    }

    fn text(&mut self) -> String {
        self.up_to_three(|draw| draw.one_of(['a', '1', '\0', '"', 'é', '🦀']))
    }

    fn bytes(&mut self) -> Vec<u8> {
        self.up_to_three(|draw| draw.0.random::<u8>())
    }

    fn status(&mut self) -> Status {
        Status {
            leader: self.one_of([None, Some(3)]),
            term: self.number() as u64,
            members: self.bytes(),
        }
    }

    fn leaf(&mut self) -> Sample {
        let number = self.number();
        match self.0.random_range(0..10) {
            0 => Sample::Unit,
            1 => Sample::Unsigned(number as u8, number as u16, number as u32, number as u64),
            2 => Sample::Signed(number as i8, number as i16, number as i32, number as i64),
            3 => Sample::Floats(self.float() as f32, self.float()),
            4 => Sample::Text {
                letter: self.0.random(),
                text: self.text(),
            },
            5 => Sample::Bytes(self.bytes(), self.0.random(), self.bytes()),
            6 => Sample::Options(
                self.one_of([None, Some(None), Some(Some(None)), Some(Some(Some(false)))]),
                self.one_of([None, Some(())]),
                self.one_of([None, Some(Marker)]),
            ),
            7 => Sample::Address(self.one_of(["127.0.0.1:80", "[::1%2]:0"]).parse().unwrap()),
            8 => Sample::Json(
                json!({ self.text(): [null, number as i64, number as u64, self.float(), {}] }),
            ),
            _ => Sample::Status(self.status()),
        }
    }

    fn sample(&mut self, levels: u32) -> Sample {
        if levels == 0 {
            return self.leaf();
        }

        let inner = |draw: &mut Self| draw.sample(levels - 1);
        match self.0.random_range(0..20) {
            0 | 1 => Sample::List(self.up_to_three(inner)),
            2 => Sample::Maybe(Some(inner(self).into())),
            3 => Sample::Outcome(Ok(inner(self).into())),
            4 => Sample::Outcome(Err(Id(self.0.random()))),
            5 => Sample::ByNumber(self.up_to_three(|draw| (draw.number() as i32, inner(draw)))),
            6 => Sample::ByStruct(self.up_to_three(|draw| (draw.status(), inner(draw)))),
            7 => self.one_of([
                Sample::Internal(Internal::Empty.into()),
                Sample::Adjacent(Adjacent::Empty.into()),
            ]),
            8 => Sample::Internal(Internal::Wrapped(self.status()).into()),
            9 => Sample::Internal(Internal::Fields { inner: inner(self) }.into()),
            10 => Sample::Adjacent(Adjacent::Wrapped(inner(self)).into()),
            11 => Sample::Adjacent(Adjacent::Pair(self.0.random(), inner(self)).into()),
            12 => Sample::Untagged(Untagged::Number(self.number() as i64).into()),
            13 => Sample::Untagged(Untagged::Text(self.text()).into()),
            14 => Sample::Untagged(Untagged::Fields { inner: inner(self) }.into()),
            15 | 16 => {
                let rest = self.up_to_three(|draw| (draw.text(), inner(draw)));
                Sample::Flattened(
                    Flattened {
                        status: self.status(),
                        rest,
                    }
                    .into(),
                )
            }
            _ => self.leaf(),
        }
    }
}
