//! Tests that pin the exact bytes of the encoding of values, and of the frames that came with it.
//! These bytes must not change, because users start servers that were built from older releases.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::Ipv4Addr;

use peer_base::os;
use peer_node::api::codec::{self, Encoding};
use peer_node::api::value;
use peer_node::protocol::wire::message::{FunctionRef, ToOrigin, ToPeer};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Asserts that `value` is encoded as `bytes`, and that `bytes` are decoded as `value`.
#[track_caller]
fn pin<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T, bytes: &[u8]) {
    assert_eq!(value::encode(&value).unwrap(), bytes);
    assert_eq!(value::decode::<T>(bytes).unwrap(), value);
}

#[test]
fn scalars_are_unchanged() {
    pin((), b"\0");
    pin(None::<u8>, b"\x01");
    pin(Some(None::<u8>), b"\x02\x01");
    pin(false, b"\x03");
    pin(true, b"\x04");

    pin(200_u8, b"\x05\xc8\x01");
    pin(300_u16, b"\x06\xac\x02");
    pin(1_u32, b"\x07\x01");
    pin(1_u64, b"\x08\x01");
    pin(
        1_u128 << 70,
        b"\x09\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01",
    );
    pin(-1_i8, b"\x0a\x01");
    pin(1_i16, b"\x0b\x02");
    pin(-2_i32, b"\x0c\x03");
    pin(2_i64, b"\x0d\x04");
    pin(-65_i128, b"\x0e\x81\x01");
    pin(1_f32, b"\x0f\0\0\x80\x3f");
    pin(1_f64, b"\x10\0\0\0\0\0\0\xf0\x3f");

    pin('é', b"\x11\xe9\x01");
    pin("é".to_owned(), b"\x12\x02\xc3\xa9");
    pin(Ipv4Addr::LOCALHOST, b"\x12\x09127.0.0.1");
    pin(c"ab".to_owned(), b"\x13\x02ab");
}

#[test]
fn collections_are_unchanged() {
    pin(vec![1_u8, 255], b"\x14\x02\x01\xff");
    pin(vec![true, false], b"\x15\x02\0\0\0\x04\x03");
    pin((true, ()), b"\x15\x02\0\0\0\x04\0");
    pin(BTreeMap::from([(true, ())]), b"\x16\x01\0\0\0\x04\0");
}

#[test]
fn structs_are_unchanged() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Unit;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Newtype(bool);

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Named {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        x: Option<bool>,
    }

    pin(Unit, b"\0");
    pin(Newtype(true), b"\x04");
    pin(Named { x: Some(true) }, b"\x17\x01\0\0\0\x01x\x02\x04");
    pin(Named { x: None }, b"\x18\x01\0\0\0\x01x\x19");
}

#[test]
fn variants_are_unchanged() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Variant {
        Unit,
        Newtype(bool),
        Tuple(bool, bool),
        Named { x: bool },
    }

    pin(Variant::Unit, b"\x1a\0\x04Unit");
    pin(Variant::Newtype(true), b"\x1b\x01\x07Newtype\x04");
    pin(
        Variant::Tuple(true, false),
        b"\x1b\x02\x05Tuple\x15\x02\0\0\0\x04\x03",
    );
    pin(
        Variant::Named { x: true },
        b"\x1b\x03\x05Named\x17\x01\0\0\0\x01x\x04",
    );
}

#[test]
fn the_frames_that_came_with_the_encoding_are_unchanged() {
    let function = FunctionRef::Named {
        module: "m",
        name: "n",
        signature: "s",
    };
    assert_eq!(
        codec::to_postcard_vec(&ToPeer::Apply { seq: 9, function }),
        b"\x10\x09\x01\x01m\x01n\x01s"
    );
    assert_eq!(
        codec::to_postcard_vec(&ToOrigin::Lost { text: "t" }),
        b"\x0d\x01t"
    );
    assert_eq!(
        codec::to_postcard_vec(&[Encoding::Value, Encoding::TypedValue]),
        b"\x03\x04"
    );
}

#[test]
fn the_mark_in_a_build_id_is_unchanged() {
    assert!(os::build_id().to_be_bytes().ends_with(b"values"));
}
