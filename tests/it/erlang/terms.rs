//! Terms between this crate and a real Erlang node: what one writes, the other reads.
//!
//! `TERMS=100000` sets how many random terms there are, and `PATH` says which release runs.

use std::collections::BTreeMap;
use std::path::Path;

use peer::erlang::{Atom, Charlist, Term};
use peer::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use support::installed::installed;

use super::script;

/// A type like those of users, with many kinds of values.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Value {
    integers: (i64, u64, i128, u8),
    float: f64,
    texts: (char, String, Charlist, Atom),
    bytes: Vec<u8>,
    words: Vec<u16>,
    option: Option<Option<bool>>,
    result: Result<(), String>,
    kind: Kind,
    map: BTreeMap<(String, u8), Vec<Option<u8>>>,
    next: Option<Box<Value>>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    NoData,
    One(Box<Kind>),
    Two(f32, i8),
    Fields { any: Term },
}

fn random_kind(rng: &mut StdRng) -> Kind {
    match rng.random_range(0..4) {
        0 => Kind::NoData,
        1 => Kind::One(Box::new(random_kind(rng))),
        2 => Kind::Two(rng.random(), rng.random()),
        _ => Kind::Fields {
            any: Term::new(&(rng.random::<i64>(), "any")).unwrap(),
        },
    }
}

fn random_text(rng: &mut StdRng) -> String {
    let length = rng.random_range(0..9);
    (0..length).map(|_| rng.random::<char>()).collect()
}

fn random_value(rng: &mut StdRng) -> Value {
    Value {
        integers: (
            rng.random::<i64>() >> rng.random_range(0..64),
            rng.random(),
            rng.random(),
            rng.random(),
        ),
        float: rng.random::<f64>() * 1e30,
        texts: (
            rng.random(),
            random_text(rng),
            Charlist::new(random_text(rng)),
            Atom::new(random_text(rng)),
        ),
        bytes: (0..rng.random_range(0..9)).map(|_| rng.random()).collect(),
        words: (0..rng.random_range(0..9))
            .map(|_| rng.random_range(0..300))
            .collect(),
        option: [None, Some(None), Some(Some(rng.random()))][rng.random_range(0..3)],
        result: if rng.random() {
            Ok(())
        } else {
            Err(random_text(rng))
        },
        kind: random_kind(rng),
        map: (0..rng.random_range(0..4))
            .map(|key| ((random_text(rng), key), vec![None, Some(key)]))
            .collect(),
        next: rng.random_ratio(1, 3).then(|| Box::new(random_value(rng))),
    }
}

/// Reads a file of records. Each is a 32-bit length, followed by that many bytes.
fn read_records(path: &Path) -> Vec<Vec<u8>> {
    let file = std::fs::read(path).unwrap();
    let mut records = Vec::new();
    let mut rest = &file[..];
    while let Some((length, after_length)) = rest.split_first_chunk() {
        let (record, after_record) = after_length.split_at(u32::from_be_bytes(*length) as usize);
        records.push(record.to_vec());
        rest = after_record;
    }
    records
}

fn write_records(path: &Path, records: impl IntoIterator<Item = Vec<u8>>) {
    let mut file = Vec::new();
    for record in records {
        file.extend(u32::try_from(record.len()).unwrap().to_be_bytes());
        file.extend(record);
    }
    std::fs::write(path, file).unwrap();
}

#[peer_test(timetrap = "5m")]
async fn terms_are_the_same_on_both_sides() -> peer::Result {
    let count = std::env::var("TERMS").unwrap_or_else(|_| "20000".to_owned());
    let folder = peer::priv_dir()?;
    let options = StartOptions::new()
        .name(ct_peer_name!())
        .program(installed("escript", "erlang-base"))
        .arg(script("terms.escript"))
        .arg(&folder)
        .arg(count)
        .input(Input::Fed)
        .ready(Ready::Line("written"))
        .wait_boot(WaitBoot::For(peer::UNLIMITED));
    let erlang = peer::start_link(options).await?;

    // Erlang has written random terms. It gets them back, both encoded and as text.
    let terms: Vec<_> = read_records(&folder.join("terms"))
        .iter()
        .map(|bytes| Term::from_binary(bytes).unwrap_or_else(|error| panic!("{error}: {bytes:?}")))
        .collect();
    let encoded = terms.iter().map(Term::to_binary);
    write_records(&folder.join("terms.again"), encoded);
    let texts = terms
        .iter()
        .filter(|term| is_data(term))
        .map(|term| term.to_string().into_bytes());
    write_records(&folder.join("texts"), texts);

    // Erlang also gets random Rust values, which it decodes and encodes again.
    let seed = rand::random();
    println!("the seed of the values is {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let values: Vec<_> = (0..terms.len() / 10)
        .map(|_| random_value(&mut rng))
        .collect();
    let encoded = values
        .iter()
        .map(|value| Term::new(value).unwrap().to_binary());
    write_records(&folder.join("values"), encoded);

    erlang.input("go\n")?;
    let reason = erlang.gone().await;
    println!("{}", erlang.output().last().unwrap().text());
    assert_eq!(reason, Reason::Exited(0));

    let returned = read_records(&folder.join("values.again"));
    assert_eq!(returned.len(), values.len());
    for (bytes, value) in returned.iter().zip(values) {
        assert_eq!(Term::from_binary(bytes)?.get::<Value>()?, value);
    }
    Ok(())
}

/// Whether Erlang can parse the text of this term.
fn is_data(term: &Term) -> bool {
    match term {
        Term::Pid(_) | Term::Port(..) | Term::Reference(_) | Term::Function(_) => false,
        Term::Tuple(items) | Term::List(items) => items.iter().all(is_data),
        Term::ImproperList(items, tail) => items.iter().all(is_data) && is_data(tail),
        Term::Map(pairs) => pairs
            .0
            .iter()
            .all(|(key, value)| is_data(key) && is_data(value)),
        _ => true,
    }
}
