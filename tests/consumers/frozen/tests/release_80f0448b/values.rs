//! A value with every part of serde's data model, and with the attributes that need a format that describes itself.
//! `src/bin/server_80f0448b.rs` has its own copies of these types.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::net::{Ipv6Addr, SocketAddr};

use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key(u8, String);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Marker;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Command {
    Flush,
    Delete(Key),
    Move(u8, char),
    Put { value: Vec<u8>, token: CString },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Role {
    Leader,
    Follower {
        leader: SocketAddr,
        #[serde(flatten)]
        terms: BTreeMap<String, u64>,
    },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Id {
    Number(i32),
    Name(String),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    unsigned: (u8, u16, u32, u64, u128),
    signed: (i8, i16, i32, i64, i128),
    floats: (f32, f64),
    flags: [bool; 2],
    owners: Vec<Option<Option<String>>>,
    marker: Option<Marker>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(rename = "all commands")]
    commands: Vec<Command>,
    versions: BTreeMap<Key, u64>,
    roles: Vec<Role>,
    ids: Vec<Id>,
}

pub fn batch() -> Batch {
    let key = |shard| Key(shard, "café".to_owned());
    let commands = vec![
        Command::Flush,
        Command::Delete(key(1)),
        Command::Move(2, 'é'),
        Command::Put { value: vec![0, 127, 128, 255], token: c"\xff\x01".to_owned() },
    ];
    let terms = BTreeMap::from([("term".to_owned(), 3)]);

    Batch {
        unsigned: (u8::MAX, u16::MAX, u32::MAX, u64::MAX, u128::MAX),
        signed: (i8::MIN, i16::MIN, i32::MAX, i64::MIN, i128::MIN),
        floats: (0.1, f64::NEG_INFINITY),
        flags: [false, true],
        owners: vec![None, Some(None), Some(Some("ann".to_owned()))],
        marker: Some(Marker),
        note: None,
        commands,
        versions: BTreeMap::from([(key(1), 0), (key(2), 300)]),
        roles: vec![Role::Leader, Role::Follower { leader: (Ipv6Addr::LOCALHOST, 7).into(), terms }],
        ids: vec![Id::Number(-1), Id::Name("one".to_owned())],
    }
}
