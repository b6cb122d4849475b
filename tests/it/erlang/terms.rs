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

fn kind(random: &mut StdRng) -> Kind {
    match random.random_range(0..4) {
        0 => Kind::NoData,
        1 => Kind::One(Box::new(kind(random))),
        2 => Kind::Two(random.random(), random.random()),
        _ => Kind::Fields {
            any: Term::new(&(random.random::<i64>(), "any")).unwrap(),
        },
    }
}

fn value(random: &mut StdRng) -> Value {
    fn text(random: &mut StdRng) -> String {
        (0..random.random_range(0..9))
            .map(|_| random.random::<char>())
            .collect()
    }
    Value {
        integers: (
            random.random::<i64>() >> random.random_range(0..64),
            random.random(),
            random.random(),
            random.random(),
        ),
        float: random.random::<f64>() * 1e30,
        texts: (
            random.random(),
            text(random),
            Charlist::new(text(random)),
            Atom::new(text(random)),
        ),
        bytes: (0..random.random_range(0..9))
            .map(|_| random.random())
            .collect(),
        words: (0..random.random_range(0..9))
            .map(|_| random.random_range(0..300))
            .collect(),
        option: [None, Some(None), Some(Some(random.random()))][random.random_range(0..3)],
        result: if random.random() {
            Ok(())
        } else {
            Err(text(random))
        },
        kind: kind(random),
        map: (0..random.random_range(0..4))
            .map(|key| ((text(random), key), vec![None, Some(key)]))
            .collect(),
        next: random.random_ratio(1, 3).then(|| Box::new(value(random))),
    }
}

/// Reads a sequence of byte strings, each behind its length.
fn read(path: &Path) -> Vec<Vec<u8>> {
    let file = std::fs::read(path).unwrap();
    let (mut rest, mut all) = (&file[..], Vec::new());
    while let Some((length, behind)) = rest.split_first_chunk() {
        let (bytes, behind) = behind.split_at(u32::from_be_bytes(*length) as usize);
        all.push(bytes.to_vec());
        rest = behind;
    }
    all
}

fn write(path: &Path, all: impl IntoIterator<Item = Vec<u8>>) {
    let mut file = Vec::new();
    for bytes in all {
        file.extend(u32::try_from(bytes.len()).unwrap().to_be_bytes());
        file.extend(bytes);
    }
    std::fs::write(path, file).unwrap();
}

#[peer_test(timetrap = "5m")]
async fn terms_are_the_same_on_both_sides() -> peer::Result {
    let count = std::env::var("TERMS").unwrap_or_else(|_| "20000".to_owned());
    let folder = peer::priv_dir()?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/erlang/terms.escript");
    let erlang = StartOptions::new()
        .name(ct_peer_name!())
        .program(support::installed::installed("escript", "erlang-base"))
        .args([script.as_ref(), folder.as_os_str(), count.as_ref()])
        .input(Input::Fed)
        .ready(Ready::Line("written"))
        .wait_boot(WaitBoot::For(peer::UNLIMITED));
    let erlang = peer::start_link(erlang).await?;

    let terms = read(&folder.join("terms"));
    let terms = terms
        .iter()
        .map(|bytes| Term::from_binary(bytes).unwrap_or_else(|error| panic!("{error}: {bytes:?}")));
    let terms: Vec<_> = terms.collect();
    write(
        &folder.join("terms.again"),
        terms.iter().map(Term::to_binary),
    );
    write(
        &folder.join("texts"),
        terms
            .iter()
            .filter(|term| is_data(term))
            .map(|term| term.to_string().into_bytes()),
    );
    let seed = rand::random();
    println!("the seed of the values is {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let values: Vec<_> = (0..terms.len() / 10).map(|_| value(&mut random)).collect();
    write(
        &folder.join("values"),
        values
            .iter()
            .map(|value| Term::new(value).unwrap().to_binary()),
    );

    erlang.input("go\n")?;
    let reason = erlang.gone().await;
    println!("{}", erlang.output().last().unwrap().text());
    assert_eq!(reason, Reason::Exited(0));
    let again = read(&folder.join("values.again"));
    assert_eq!(again.len(), values.len());
    for (bytes, value) in again.iter().zip(values) {
        assert_eq!(Term::from_binary(bytes)?.get::<Value>()?, value);
    }
    Ok(())
}

/// Whether the text of a term is the term.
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
