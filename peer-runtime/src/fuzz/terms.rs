//! Fuzzes the decoding of Erlang terms, both into trees and into Rust values. Anything decoded must
//! survive a round trip.

use std::collections::BTreeMap;

use peer_node::distribution::flags;
use peer_node::protocol::erlang::wire::{
    OtpDecoder, OtpFraming, read_to_origin, substitute_oversized,
};
use peer_node::protocol::wire::dialect::DialectDecoder;
use peer_node::term::{self, Atom, Charlist, Term};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::messages::SamplePayload;

/// A type that resembles users' types, and covers the kinds of values that `SamplePayload` lacks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SampleRecord {
    pub(super) names: (String, Option<Atom>, Charlist),
    pub(super) bytes: Vec<u8>,
    pub(super) kind: Option<SampleEnum>,
    pub(super) result: Option<Result<(), Term>>,
    #[serde(flatten)]
    pub(super) more: BTreeMap<String, UntaggedSample>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SampleEnum {
    NoData,
    One(Option<Option<i128>>),
    Two(f32, char),
    Fields { unit: () },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum UntaggedSample {
    Integer(u64),
    Text(String),
    List(Vec<f64>),
}

/// Fuzzes the term decoder. The input is in the format that `term_to_binary` returns.
pub fn terms(input: &[u8]) -> bool {
    check_stream(input);
    check_flags(input);

    let term = match Term::from_binary(input) {
        Ok(term) => term,
        Err(error) => {
            assert!(error.to_string().len() < 200, "{error}");
            return false;
        }
    };

    let bytes = term.to_binary();
    let again = Term::from_binary(&bytes).expect("what was read can be written");
    assert_eq!(again.to_binary(), bytes, "{term}");
    assert_eq!(
        Term::new(&term).expect("a term is a value").to_binary(),
        bytes,
        "{term}"
    );
    // Sending a decoded term may fail for only one reason: a map has a key twice.
    if let Err(problem) = term::append(&term, &mut Vec::new()) {
        assert!(problem.to_string().ends_with("twice"), "{problem}");
    }

    check_round_trip::<SamplePayload>(&term);
    check_round_trip::<SampleRecord>(&term);
    check_round_trip::<Vec<SampleRecord>>(&term);
    true
}

/// Decodes the input as the control connection of an Erlang node, and checks that decoding
/// terminates.
fn check_stream(input: &[u8]) {
    const FRAME_LIMIT: usize = 4096;

    for framing in [OtpFraming::LengthPrefixed, OtpFraming::Characters] {
        let mut decoder =
            OtpDecoder::new(framing, read_to_origin).with_substitute(substitute_oversized);
        let mut rest = input;
        let mut items = 0;

        while let Ok((used, Some(_))) = decoder.next(rest, FRAME_LIMIT) {
            rest = &rest[used..];
            items += 1;
            assert!(items <= input.len());
        }
    }
}

/// Parses the input as a `vm.args` file, and checks that the flags survive a round trip.
fn check_flags(input: &[u8]) {
    let Ok(parsed) = flags::parse(&String::from_utf8_lossy(input), "vm.args") else {
        return;
    };

    let written = flags::format_args_file(&parsed);
    let parsed_again = flags::parse(&written, "its copy").expect("what was written can be read");
    assert_eq!(parsed_again, parsed);
}

/// Checks that a `T` decoded from the term survives a round trip. Compares the encoded bytes, since
/// NaN does not equal itself.
fn check_round_trip<T: Serialize + DeserializeOwned + std::fmt::Debug>(term: &Term) {
    let Ok(value) = term.get::<T>() else { return };
    let once = Term::new(&value).expect("what was read can be written");
    let again: T = once
        .get()
        .unwrap_or_else(|error| panic!("{error}: {value:?} from {term}"));
    let twice = Term::new(&again).expect("and again");
    assert_eq!(once.to_binary(), twice.to_binary(), "{value:?} from {term}");
}
