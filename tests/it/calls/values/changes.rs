//! Each decoder names the field that it drops or guesses, and no field of a value that arrives.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};

use peer::peer_test;
use peer_node::api::codec;
use peer_node::api::value::{
    ChangeKind, ValueChange, WrittenAs, decode_and_compare, decode_by_name, decode_same_type,
    encode, message_pack,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

fn change(path: &str, kind: ChangeKind) -> Option<ValueChange> {
    let path = path.to_owned();
    Some(ValueChange { path, kind })
}

fn misspelled(path: &str, read_as: &str) -> Option<ValueChange> {
    let read_as = read_as.to_owned();
    change(path, ChangeKind::Misspelled { read_as })
}

fn in_call<T: Serialize + DeserializeOwned>(sent: &T) -> Option<ValueChange> {
    let decoded = decode_and_compare::<T>(&encode(sent).unwrap(), WrittenAs::SameType);
    decoded.unwrap().change
}

fn in_message<T: Serialize + DeserializeOwned>(sent: &T) -> Option<ValueChange> {
    decode_same_type::<T>(&encode(sent).unwrap())
        .unwrap()
        .change
}

fn in_result<T: DeserializeOwned>(sent: &impl Serialize) -> Option<ValueChange> {
    decode_by_name::<T>(&encode(sent).unwrap()).unwrap().change
}

fn in_argument<T: Serialize + DeserializeOwned>(sent: &impl Serialize) -> Option<ValueChange> {
    let decoded = decode_and_compare::<T>(&encode(sent).unwrap(), WrittenAs::AnyType);
    decoded.unwrap().change
}

#[derive(Serialize, Deserialize)]
struct Term {
    term: u8,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all(serialize = "camelCase"))]
struct Flattened {
    leader_id: Option<u8>,
    #[serde(flatten)]
    term: Term,
}

fn flattened(leader_id: Option<u8>) -> Flattened {
    let term = Term { term: 1 };
    Flattened { leader_id, term }
}

#[peer_test]
fn a_renamed_field_beside_a_flattened_one_is_named_at_any_depth() {
    let sent = BTreeMap::from([(7, Ok::<_, ()>(vec![flattened(None), flattened(Some(3))]))]);
    assert_eq!(in_call(&sent), change("Ok.leaderId", ChangeKind::Altered));

    type Sent = BTreeMap<u8, Result<Vec<Flattened>, ()>>;
    let expected = misspelled("Ok.leaderId", "leader_id");
    assert_eq!(in_message::<Sent>(&sent), expected);
    assert_eq!(in_result::<Sent>(&sent), expected);
    assert_eq!(in_argument::<Sent>(&sent), expected);

    assert_eq!(in_call(&flattened(None)), None);
    assert_eq!(in_message(&flattened(None)), None);
}

#[peer_test]
fn a_call_names_a_field_of_a_tagged_or_untagged_enum() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        #[serde(rename_all(deserialize = "camelCase"))]
        Vote {
            #[serde(default)]
            voted_for: u8,
        },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Short { key: u8 },
        Long { key: u8, value: u8 },
        Small(u8),
        Large(u64),
    }

    let vote = Tagged::Vote { voted_for: 2 };
    assert_eq!(
        in_call(&vote),
        change("voted_for", ChangeKind::ChangedScalar)
    );

    let long = Untagged::Long { key: 1, value: 2 };
    assert_eq!(in_call(&long), change("value", ChangeKind::Altered));
    assert_eq!(
        in_call(&Untagged::Large(1)),
        change("", ChangeKind::Altered)
    );
    assert_eq!(in_message(&Untagged::Short { key: 1 }), None);
}

#[peer_test]
fn a_field_that_a_flattened_map_takes_is_named() {
    #[derive(Serialize, Deserialize)]
    struct Labels {
        #[serde(rename(serialize = "id"))]
        node_id: Option<u8>,
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }

    let sent = Labels {
        node_id: Some(1),
        rest: BTreeMap::new(),
    };
    assert_eq!(in_call(&sent), change("id", ChangeKind::Altered));
}

#[peer_test]
fn a_left_out_field_with_another_default_is_named() {
    fn three() -> Option<u8> {
        Some(3)
    }
    #[derive(Serialize, Deserialize)]
    struct Limits {
        #[serde(default = "three", skip_serializing_if = "Option::is_none")]
        retries: Option<u8>,
    }

    let without_retries = Limits { retries: None };
    assert_eq!(
        in_call(&without_retries),
        change("retries", ChangeKind::Altered)
    );
    assert_eq!(in_call(&Limits { retries: Some(1) }), None);
}

#[peer_test]
fn a_variant_that_becomes_another_one_is_named() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type", rename_all(serialize = "lowercase"))]
    enum Tagged {
        Leader,
        #[serde(other)]
        Unknown,
    }
    #[derive(Serialize)]
    enum NewRole {
        Learner,
    }
    #[derive(Serialize, Deserialize)]
    enum Role {
        Leader,
        #[serde(other)]
        Unknown,
    }

    assert_eq!(
        in_call(&Tagged::Leader),
        change("type", ChangeKind::ChangedScalar)
    );

    let name = "Learner".to_owned();
    let expected = change("role", ChangeKind::UnknownVariant { name });
    let sent = BTreeMap::from([("role", NewRole::Learner)]);
    assert_eq!(in_result::<BTreeMap<String, Role>>(&sent), expected);
    assert_eq!(in_argument::<BTreeMap<String, Role>>(&sent), expected);
    let as_text = json!({ "role": "Learner" });
    assert_eq!(in_result::<BTreeMap<String, Role>>(&as_text), expected);
    assert_eq!(in_result::<Role>(&Role::Leader), None);
}

#[peer_test]
#[allow(unreachable_patterns, reason = "the alias hides a variant on purpose")]
fn an_alias_does_not_take_the_place_of_a_later_variant() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Level {
        #[serde(alias = "Low")]
        High,
        Low,
    }

    let decoded = decode_and_compare::<Level>(&encode(&Level::Low).unwrap(), WrittenAs::SameType);
    assert_eq!(decoded.unwrap().value, Level::Low);
}

#[peer_test]
fn a_subset_differs_from_a_mistake() {
    #[derive(Serialize, Deserialize)]
    struct Status {
        leader_id: Option<u8>,
    }

    let more = json!({ "leader_id": 1, "log": { "length": 2 } });
    assert_eq!(
        in_result::<Status>(&more),
        change("log", ChangeKind::Surplus)
    );
    assert_eq!(in_result::<Status>(&json!({})), None);

    let other_case = json!([{ "leaderId": null }]);
    assert_eq!(
        in_result::<Vec<Status>>(&other_case),
        misspelled("leaderId", "leader_id")
    );

    let missing = "leader_id".to_owned();
    let other_name = json!({ "chief": 1 });
    assert_eq!(
        in_result::<Status>(&other_name),
        change("chief", ChangeKind::Dropped { missing })
    );
}

#[peer_test]
fn a_field_that_is_not_meant_to_be_read_is_no_mistake() {
    #[derive(Serialize, Deserialize)]
    struct Cached<T> {
        #[serde(skip_deserializing)]
        hits: u8,
        inner: T,
    }

    let surplus = change("hits", ChangeKind::Surplus);
    assert_eq!(in_call(&Cached { hits: 1, inner: 2 }), surplus);
    assert_eq!(in_message(&Cached { hits: 1, inner: 2 }), surplus);
    assert_eq!(in_call(&Cached { hits: 0, inner: 2 }), None);

    let inner = flattened(Some(3));
    let with_mistake = Cached { hits: 1, inner };
    assert_eq!(
        in_call(&with_mistake),
        change("inner.leaderId", ChangeKind::Altered)
    );
    assert_eq!(
        in_message(&with_mistake),
        misspelled("inner.leaderId", "leader_id")
    );
}

#[peer_test]
fn a_message_names_a_field_that_only_its_position_identifies() {
    #[derive(Serialize, Deserialize)]
    struct Lease {
        #[serde(rename(serialize = "since"))]
        term: u8,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Recased {
        last_term: u8,
    }

    assert_eq!(
        in_message(&Lease { term: 1 }),
        change("since", ChangeKind::MatchedByPosition)
    );
    assert_eq!(in_call(&Lease { term: 1 }), None);
    assert_eq!(in_message(&Recased { last_term: 1 }), None);
}

#[peer_test]
fn similar_values_are_not_swapped_by_position() {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Written<T> {
        own_addr: T,
        leader_addr: T,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Read<T> {
        leader_addr: T,
        own_addr: T,
    }
    fn arrives<T: Serialize + DeserializeOwned>(own_addr: T, leader_addr: T) -> bool {
        let sent = encode(&Written {
            own_addr,
            leader_addr,
        })
        .unwrap();
        decode_and_compare::<Read<T>>(&sent, WrittenAs::AnyType).is_ok()
    }

    let address = |port: u16| format!("127.0.0.1:{port}");
    assert!(!arrives(address(7045), address(7126)));
    assert!(!arrives(address(7045), address(7054)));
    assert!(!arrives(vec![1_u32, 2], vec![2, 1]));
    assert!(arrives(address(7045), address(7045)));
}

#[peer_test]
fn a_value_that_arrives_has_no_change() {
    fn never_fails<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
        Ok(u8::deserialize(from).unwrap())
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    struct TaggedStruct {
        #[serde(alias = "epoch")]
        term: u8,
    }
    #[derive(Serialize, Deserialize)]
    enum Payload {
        Put { key: u8 },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Event {
        Flattened {
            #[serde(flatten)]
            payload: Payload,
            #[serde(flatten)]
            term: Option<Term>,
        },
        Collections {
            #[serde(deserialize_with = "never_fails")]
            number: u8,
            json: Value,
            by_name: HashMap<String, HashSet<u8>>,
        },
    }

    let events = [
        Event::Flattened {
            payload: Payload::Put { key: 1 },
            term: Some(Term { term: 2 }),
        },
        Event::Collections {
            number: 1,
            json: json!({ "a": { "b": [1, { "c": "d" }] } }),
            by_name: (0..20).map(|n| (n.to_string(), (0..n).collect())).collect(),
        },
    ];
    let sent = (TaggedStruct { term: 1 }, events);
    assert_eq!(in_call(&sent), None);
    assert_eq!(in_message(&sent), None);
}

#[peer_test]
fn a_left_out_flag_with_another_default_is_named() {
    fn yes() -> bool {
        true
    }
    #[derive(Serialize, Deserialize)]
    struct Feature {
        #[serde(default = "yes", skip_serializing_if = "std::ops::Not::not")]
        enabled: bool,
    }

    let expected = change("enabled", ChangeKind::Altered);
    assert_eq!(in_call(&Feature { enabled: false }), expected);
    assert_eq!(in_call(&Feature { enabled: true }), None);
}

#[peer_test]
fn a_renamed_number_beside_a_flattened_field_is_a_mistake() {
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Progress {
        #[serde(default)]
        last_index: u8,
        #[serde(flatten)]
        term: Term,
    }

    let sent = Progress {
        last_index: 2,
        term: Term { term: 1 },
    };
    assert_eq!(in_call(&sent), change("lastIndex", ChangeKind::Altered));
    assert_eq!(in_message(&sent), misspelled("lastIndex", "last_index"));
}

#[peer_test]
fn a_sender_may_write_both_spellings() {
    let both = json!({ "leaderId": 3, "leader_id": 3, "term": 1 });
    assert_eq!(in_result::<Flattened>(&both), None);
}

#[peer_test]
fn a_check_builds_no_further_value() {
    static BUILT: AtomicU8 = AtomicU8::new(0);
    fn counted<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
        BUILT.fetch_add(1, Ordering::Relaxed);
        u8::deserialize(from)
    }
    #[derive(Serialize, Deserialize)]
    struct Directory {
        #[serde(deserialize_with = "counted")]
        id: u8,
        #[serde(flatten)]
        term: Term,
    }

    let sent = Directory {
        id: 1,
        term: Term { term: 1 },
    };
    assert_eq!(in_message(&sent), None);
    assert_eq!(BUILT.load(Ordering::Relaxed), 1);

    let mut bytes = Vec::new();
    codec::to_message_pack(&sent, &mut bytes).unwrap();
    let decoded = codec::decode_message_pack::<Directory>(&bytes).unwrap();
    assert_eq!(decoded.value.id, 1);
    assert_eq!(BUILT.load(Ordering::Relaxed), 2);
}

#[peer_test]
fn a_table_of_bytes_in_a_tagged_enum_has_no_change() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Snapshot {
        Tables {
            by_name: BTreeMap<String, BTreeMap<Vec<u8>, Vec<u8>>>,
        },
    }

    let table = BTreeMap::from([(vec![1], vec![2])]);
    let by_name = BTreeMap::from([("users".to_owned(), table)]);
    assert_eq!(in_message(&Snapshot::Tables { by_name }), None);
}

#[peer_test]
fn an_alias_does_not_make_an_unread_field_a_mistake() {
    #[derive(Serialize, Deserialize)]
    struct Cached {
        #[serde(alias = "epoch")]
        term: u8,
        #[serde(skip_deserializing)]
        hits: u8,
    }

    let sent = Cached { term: 1, hits: 2 };
    assert_eq!(in_call(&sent), change("hits", ChangeKind::Surplus));
}

#[peer_test]
fn a_type_may_change_its_value_on_purpose() {
    static CLOCK: AtomicU8 = AtomicU8::new(0);
    fn age<S: Serializer>(since: &u8, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u8(*since + CLOCK.fetch_add(1, Ordering::Relaxed))
    }
    fn lowercase<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        Ok(String::deserialize(from)?.to_lowercase())
    }
    #[derive(Serialize, Deserialize)]
    struct Started(#[serde(serialize_with = "age")] u8);
    #[derive(Serialize, Deserialize)]
    struct Host {
        #[serde(deserialize_with = "lowercase")]
        name: String,
    }

    assert_eq!(in_call(&(Started(1), json!(1))), None);

    let name = "DB".to_owned();
    let found = in_call(&(Host { name }, json!(1)));
    assert_eq!(found, change("name", ChangeKind::ChangedScalar));
    assert!(!found.unwrap().is_mistake());
}

#[peer_test]
fn a_varying_field_does_not_hide_a_dropped_one() {
    static CLOCK: AtomicU8 = AtomicU8::new(0);
    fn now<S: Serializer>(_: &u8, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u8(CLOCK.fetch_add(1, Ordering::Relaxed))
    }
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Status {
        leader_id: Option<u8>,
        #[serde(serialize_with = "now")]
        uptime: u8,
    }

    let sent = Status {
        leader_id: Some(3),
        uptime: 0,
    };
    assert_eq!(in_call(&sent), misspelled("leaderId", "leader_id"));
}

#[peer_test]
fn an_empty_first_field_of_a_variant_is_no_tag() {
    #[derive(Serialize)]
    enum Written {
        Put { note: &'static str, key: u8 },
    }
    #[derive(Serialize, Deserialize)]
    enum Read {
        Put { key: u8 },
    }

    assert_eq!(
        in_result::<Read>(&Written::Put { note: "", key: 1 }),
        change("Put.note", ChangeKind::Surplus)
    );
}

#[peer_test]
fn a_surplus_field_does_not_hide_a_mistake_in_a_later_struct() {
    #[derive(Serialize, Deserialize)]
    struct Status {
        leader_id: Option<u8>,
    }

    let sent = json!([{ "leader_id": 1, "log": 2 }, { "leaderId": 1, "log": 2 }]);
    assert_eq!(
        in_result::<Vec<Status>>(&sent),
        misspelled("leaderId", "leader_id")
    );
}

#[peer_test]
fn message_pack_names_what_it_loses() {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Written {
        address: SocketAddr,
        leader_id: Option<Option<u8>>,
    }
    #[derive(Serialize, Deserialize)]
    struct Read {
        address: SocketAddr,
        leader_id: Option<u8>,
    }

    let written = |leader_id| Written {
        address: ([127, 0, 0, 1], 80).into(),
        leader_id,
    };
    let lost_some = |path, is_field| change(path, ChangeKind::SomeWithoutValue { is_field });
    assert_eq!(
        message_pack::change_on_writing(&(Some(()),)),
        lost_some("", false)
    );
    assert_eq!(
        message_pack::change_on_writing(&written(Some(None))),
        lost_some("leaderId", true)
    );
    // These bytes look like the tokens of a `Some(None)`.
    assert_eq!(message_pack::change_on_writing(&vec![2_u8, 1]), None);

    let mut bytes = Vec::new();
    codec::to_message_pack(&[written(Some(Some(1)))], &mut bytes).unwrap();
    let decoded = codec::decode_message_pack::<Vec<Read>>(&bytes).unwrap();
    assert_eq!(decoded.change, misspelled("leaderId", "leader_id"));
}
