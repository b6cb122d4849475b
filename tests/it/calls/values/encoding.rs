//! The encoding without processes: types that were written for JSON, for postcard, or for another
//! build.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::{self, Debug};

use peer::peer_test;
use peer_node::api::value::{
    ValueError, WrittenAs, decode, decode_and_compare, decode_by_name, decode_same_type, describe,
    encode, is_negative,
};
use serde::de::{DeserializeOwned, Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::ByteBuf;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use support::says;

use super::assert_same;
use super::samples::{Status, case, present};

/// Checks the decoders of typed calls and of messages.
#[track_caller]
fn assert_arrives<T: Serialize + DeserializeOwned + Debug>(sent: T) {
    let bytes = encode(&sent).unwrap();
    assert_same(&decode(&bytes).unwrap(), &sent);
    assert_same(&decode_message(&bytes).unwrap(), &sent);

    let in_call = decode_and_compare::<T>(&bytes, WrittenAs::SameType).unwrap();
    assert_eq!(in_call.change, None, "{sent:?}");
}

#[track_caller]
fn assert_arrives_by_name<T: Serialize + DeserializeOwned + Debug>(sent: T) {
    let arrived = converted(&sent).unwrap_or_else(|error| panic!("{sent:?}: {error}"));
    assert_same(&arrived, &sent);

    let in_result = decode_by_name::<T>(&encode(&sent).unwrap()).unwrap();
    assert_eq!(in_result.change, None, "{sent:?}");
    assert_arrives(sent);
}

fn converted<T: DeserializeOwned>(sent: impl Serialize) -> Result<T, String> {
    decode_result(&encode(&sent).unwrap()).map_err(|error| error.to_string())
}

fn decode_result<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueError> {
    decode_by_name(bytes).map(|decoded| decoded.value)
}

fn decode_message<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ValueError> {
    decode_same_type(bytes).map(|decoded| decoded.value)
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged<T> {
    Only { inner: T },
}

#[peer_test]
fn random_values_arrive() {
    for seed in 0..3_000 {
        assert_arrives_by_name(case(seed));
    }
}

#[peer_test]
fn types_that_rely_on_json_arrive() {
    fn through_value<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        serde_json::from_value(Value::deserialize(from)?).map_err(D::Error::custom)
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct ThroughValue<T: DeserializeOwned>(#[serde(deserialize_with = "through_value")] T);
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Body {
        Text(String),
        Binary(ByteBuf),
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(bound(deserialize = "T: Deserialize<'de>"))]
    struct Patch<T> {
        #[serde(default, deserialize_with = "present")]
        age: Option<Option<T>>,
    }

    let mixed = || {
        ThroughValue((
            BTreeMap::from([(-1, 'a')]),
            ByteBuf::from("ab"),
            Ok::<_, ()>(7_u128),
            0.1_f32,
        ))
    };
    assert_arrives_by_name(mixed());
    assert_arrives_by_name(Tagged::Only { inner: mixed() });
    assert_arrives_by_name(Body::Binary(ByteBuf::from("valid UTF-8")));
    assert_arrives_by_name((Patch::<u8> { age: Some(None) }, Some(None::<u8>)));
    assert_arrives_by_name((Patch::<Value> { age: Some(None) }, Some(Value::Null)));
    assert_arrives_by_name((
        Tagged::Only {
            inner: Patch::<u8> { age: Some(None) },
        },
        Some(()),
    ));
    assert_arrives_by_name(Tagged::Only {
        inner: (Patch::<u8> { age: Some(None) }, BTreeMap::from([(1, 2)])),
    });
    assert_arrives_by_name(RawValue::from_string("[1,  2]".to_owned()).unwrap());
}

#[peer_test]
fn types_that_read_other_names_than_they_write_arrive() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    enum Role {
        Follower,
        Leader {
            #[serde(skip_serializing_if = "Option::is_none")]
            lease: Option<u8>,
            #[serde(rename(serialize = "since"))]
            term: Option<u8>,
        },
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Loads {
        #[serde(rename(serialize = "byNode"))]
        by_node: Option<HashMap<u8, u8>>,
    }

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct WithAlias {
        #[serde(alias = "epoch")]
        term: u8,
        leader_id: Option<u8>,
    }

    assert_arrives(WithAlias {
        term: 2,
        leader_id: Some(1),
    });
    assert_arrives(Role::Follower);
    assert_arrives(Role::Leader {
        lease: Some(1),
        term: Some(2),
    });
    assert_arrives(Role::Leader {
        lease: None,
        term: Some(2),
    });
    let loads = Loads {
        by_node: Some((0..50).map(|node| (node, 1)).collect()),
    };
    assert_eq!(decode::<Loads>(&encode(&loads).unwrap()).unwrap(), loads);
}

#[peer_test]
fn a_struct_that_reads_only_a_sequence_arrives() {
    #[derive(Debug, Serialize)]
    struct Point {
        x: u8,
    }
    struct PointVisitor;
    impl<'de> Visitor<'de> for PointVisitor {
        type Value = Point;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a point")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Point, A::Error> {
            Ok(Point {
                x: fields.next_element()?.unwrap(),
            })
        }
    }
    impl<'de> Deserialize<'de> for Point {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            from.deserialize_struct("Point", &["x"], PointVisitor)
        }
    }

    assert_arrives(Point { x: 3 });
}

#[peer_test]
fn what_a_type_does_not_read_never_becomes_its_neighbour() {
    #[derive(Debug, Serialize, Deserialize)]
    enum State {
        #[serde(skip_deserializing)]
        Local,
        Shared,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct User {
        #[serde(skip_deserializing)]
        id: u8,
        age: u8,
        #[serde(default, skip_serializing)]
        secret: u8,
    }

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "type")]
    struct Login {
        #[serde(default, skip_serializing)]
        token: String,
    }

    assert_arrives(Login {
        token: String::new(),
    });
    let login = Login {
        token: "secret".to_owned(),
    };
    let arrived: Login = decode_message(&encode(&login).unwrap()).unwrap();
    assert_eq!(arrived.token, "");

    assert_arrives(State::Shared);
    let local = encode(&State::Local).unwrap();
    assert!(decode::<State>(&local).is_err());
    assert!(decode_same_type::<State>(&local).is_err());

    let user = User {
        id: 1,
        age: 2,
        secret: 3,
    };
    let bytes = encode(&user).unwrap();
    for decoder in [decode::<User>, decode_message] {
        let arrived = decoder(&bytes).unwrap();
        assert_eq!(arrived.id, 0, "it is not read");
        assert_eq!(arrived.age, 2);
        assert_eq!(arrived.secret, 0, "it is not written");
    }
}

#[peer_test]
fn a_value_does_not_trade_places_with_a_default() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Account {
        #[serde(skip_deserializing)]
        id: u8,
        balance: u8,
        #[serde(default, skip_serializing)]
        pin: u8,
    }

    // By position, this reads as `id: 0, balance: 7`, which has the same bytes in another order.
    let sent = Account {
        id: 7,
        balance: 0,
        pin: 3,
    };
    let arrived: Account = decode(&encode(&sent).unwrap()).unwrap();
    assert_eq!(arrived.id, 0, "it is not read");
    assert_eq!(arrived.balance, 0);
    assert_eq!(arrived.pin, 0, "it is not written");
}

#[peer_test]
fn fields_that_another_build_has_reordered_are_not_swapped() {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Written {
        min_term: u8,
        max_term: u8,
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Read {
        max_term: u8,
        min_term: u8,
    }

    let sent = Written {
        min_term: 1,
        max_term: 2,
    };
    let error = decode::<Read>(&encode(&sent).unwrap()).unwrap_err();
    assert_eq!(error.to_string(), "missing field `max_term`");
}

#[peer_test]
fn unordered_collections_arrive_in_renamed_fields() {
    fn to_json<S: Serializer>(set: &HashSet<u8>, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&serde_json::to_string(set).unwrap())
    }
    fn from_json<'de, D: Deserializer<'de>>(from: D) -> Result<HashSet<u8>, D::Error> {
        serde_json::from_str(&String::deserialize(from)?).map_err(D::Error::custom)
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Votes {
        by_term: HashMap<u8, Result<HashSet<u8>, ()>>,
        #[serde(serialize_with = "to_json", deserialize_with = "from_json")]
        as_text: HashSet<u8>,
    }

    let voters = || (0..50).collect();
    let sent = Votes {
        by_term: (0..50).map(|term| (term, Ok(voters()))).collect(),
        as_text: voters(),
    };
    assert_eq!(decode::<Votes>(&encode(&sent).unwrap()).unwrap(), sent);
}

#[peer_test]
fn a_number_and_its_text_stay_different_keys() {
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Key {
        Number(u8),
        Text(String),
    }

    assert_arrives_by_name(BTreeMap::from([
        (Key::Number(1), 1),
        (Key::Text("1".to_owned()), 2),
    ]));
}

#[peer_test]
fn a_refused_value_does_not_become_none() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(try_from = "Option<u8>")]
    struct Required(Option<u8>);
    impl TryFrom<Option<u8>> for Required {
        type Error = &'static str;

        fn try_from(number: Option<u8>) -> Result<Self, Self::Error> {
            number.map(|number| Self(Some(number))).ok_or("must be set")
        }
    }

    let bytes = encode(&Some(Required(None))).unwrap();
    for decoder in [decode::<Option<Required>>, decode_result, decode_message] {
        assert_eq!(decoder(&bytes).unwrap_err().to_string(), "must be set");
    }
}

#[peer_test]
fn another_build_may_use_another_type_of_the_same_shape() {
    let status = Status {
        leader: Some(2),
        term: 1,
        members: vec![0],
    };
    assert_eq!(
        converted(json!({ "epoch": 1, "new": [], "LEADER": 2, "MEMBERS": [0] })),
        Ok(status.clone())
    );
    assert_eq!(
        converted(&status),
        Ok(serde_json::to_value(&status).unwrap())
    );
    assert_eq!(converted((2, 1, [0])), Ok(status));
    assert_eq!(
        converted(json!({ "7": { "Err": null } })),
        Ok(BTreeMap::from([(7, Err::<u8, ()>(()))]))
    );
    assert_eq!(converted(ByteBuf::from([1])), Ok(vec![1_u64]));

    assert!(converted::<u8>(256).is_err());
    assert!(converted::<u8>("1").is_err());
    assert!(converted::<(u8,)>((1, 2)).is_err());
}

#[peer_test]
fn the_bytes_never_change() {
    let status = Status {
        leader: None,
        term: 300,
        members: vec![9],
    };
    let compound = (
        status,
        Err::<(), _>(Some(-2_i8)),
        BTreeMap::from([("k", ())]),
        std::ops::Bound::<u8>::Unbounded,
    );
    assert_eq!(
        encode(&compound).unwrap(),
        b"\x15\x04\0\0\0\x18\x03\0\0\0\x06LEADER\x19\x08the term\x08\xac\x02\x07MEMBERS\x14\x01\x09\
          \x1b\x01\x03Err\x02\x0a\x03\x16\x01\0\0\0\x12\x01k\0\x1a\0\x09Unbounded"
    );
    let scalars = (
        None::<u8>,
        false,
        true,
        1_u8,
        1_u128,
        1_i128,
        2_f32,
        2_f64,
        'a',
        ByteBuf::new(),
        ..1_u8,
    );
    assert_eq!(
        encode(&scalars).unwrap(),
        b"\x15\x0b\0\0\0\x01\x03\x04\x05\x01\x09\x01\x0e\x02\x0f\0\0\0\x40\x10\0\0\0\0\0\0\0\x40\x11a\x13\0\x17\x01\0\0\0\x03end\x05\x01"
    );
}

#[peer_test]
fn the_reader_refuses_deep_and_damaged_input() {
    let deep = [b"\x15\x01\0\0\0".repeat(100_000), vec![0]].concat();
    says(decode::<Value>(&deep).unwrap_err(), &["512 levels"]);

    assert!(decode::<Vec<u64>>(b"\x15\xff\xff\xff\xff").is_err());
    assert!(decode::<()>(&[0, 0]).is_err());
}

#[peer_test]
fn a_value_is_judged_and_shown_without_its_type() {
    let is_negative_answer =
        |answer: Result<Option<bool>, bool>| is_negative(&encode(&answer).unwrap());
    assert!(!is_negative_answer(Ok(Some(true))));
    assert!(is_negative_answer(Ok(Some(false))));
    assert!(is_negative_answer(Ok(None)));
    assert!(is_negative_answer(Err(true)));

    let error = Err::<(), _>(("no\nleader", 1..2, Some(0.5)));
    assert_eq!(
        describe(&encode(&error).unwrap()),
        r#"Err(["no\nleader", { start: 1, end: 2 }, Some(0.5)])"#
    );
    assert!(describe(&encode(&vec!["long"; 10_000]).unwrap()).len() < 1_100);
}
