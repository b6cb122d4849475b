//! Tests for the term that each Rust value becomes, the terms that each Rust type accepts, and
//! malformed input.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU8;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::reader::{DecodeError, MAX_TERM_DEPTH, MAX_VALUE_DEPTH};
use super::{Atom, Charlist, InvalidTerm, Pairs, Pid, Reference, Term, tag};

mod hostile;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct User {
    name: String,
    age: u8,
    #[serde(default)]
    email: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Shape {
    Nothing,
    FewPoints(u8),
    Line(i64, i64),
    Circle {
        radius: u32,
    },
    #[serde(rename = "GET")]
    Get,
    #[serde(rename = "Elixir.Shape")]
    Elixir,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Marker;
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Meters(f64);
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Point(i32, i32);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(i64),
    Text(String),
    User(User),
    List(Vec<u64>),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Tagged {
    Empty,
    User(User),
    Size { bytes: u64 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", content = "value")]
enum Adjacent {
    Empty,
    Pair(u8, bool),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Flat {
    id: u64,
    #[serde(flatten)]
    user: User,
    #[serde(flatten)]
    rest: BTreeMap<String, i32>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Chain {
    End,
    Link(Box<Chain>),
}

fn term<T: Serialize + ?Sized>(value: &T) -> Term {
    Term::new(value).unwrap_or_else(|error| panic!("{error}"))
}

/// Asserts that `value` becomes the term that prints as `text`, and that the term converts back to
/// `value`.
#[track_caller]
fn assert_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T, text: &str) {
    let term = term(&value);
    assert_eq!(term.to_string(), text);
    assert_eq!(term.get::<T>().as_ref(), Ok(&value), "{text}");
    assert_eq!(Term::from_binary(&term.to_binary()), Ok(term));
}

fn user() -> User {
    User {
        name: "Ann".to_owned(),
        age: 42,
        email: None,
    }
}

#[test]
fn numbers_texts_and_units() {
    assert_round_trip(0_u8, "0");
    assert_round_trip(u8::MAX, "255");
    assert_round_trip(i8::MIN, "-128");
    assert_round_trip(i16::MIN, "-32768");
    assert_round_trip(u16::MAX, "65535");
    assert_round_trip(i32::MIN, "-2147483648");
    assert_round_trip(i32::MAX, "2147483647");
    assert_round_trip(u32::MAX, "4294967295");
    assert_round_trip(1_i64 << 40, "1099511627776");
    assert_round_trip(i64::MIN, "-9223372036854775808");
    assert_round_trip(i64::MAX, "9223372036854775807");
    assert_round_trip(u64::MAX, "18446744073709551615");
    assert_round_trip(i128::MIN, "-170141183460469231731687303715884105728");
    assert_round_trip(i128::MAX, "170141183460469231731687303715884105727");
    assert_round_trip(u128::MAX, "16#FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF");
    assert_round_trip(usize::MAX, "18446744073709551615");
    assert_round_trip(NonZeroU8::MIN, "1");
    assert_round_trip(0.5_f64, "0.5");
    assert_round_trip(-0.0_f64, "-0.0");
    assert_round_trip(1e300_f64, "1.0e300");
    assert_round_trip(f64::MIN_POSITIVE, "2.2250738585072014e-308");
    assert_round_trip(0.25_f32, "0.25");
    assert_round_trip(true, "true");
    assert_round_trip(false, "false");
    assert_round_trip('a', "97");
    assert_round_trip('é', "233");
    assert_round_trip("text".to_owned(), r#"<<"text">>"#);
    assert_round_trip("\"é\"\n日".to_owned(), r#"<<"\"é\"\n日"/utf8>>"#);
    assert_round_trip(String::new(), "<<>>");
    assert_round_trip(Cow::Borrowed("text"), r#"<<"text">>"#);
    assert_round_trip(PathBuf::from("/tmp"), r#"<<"/tmp">>"#);
    assert_round_trip((), "ok");
    assert_round_trip(Marker, "marker");
    assert_round_trip(Meters(1.5), "1.5");
    assert_round_trip(IpAddr::V4(Ipv4Addr::LOCALHOST), r#"<<"127.0.0.1">>"#);
    assert_round_trip(SocketAddr::from(([0; 16], 80)), r#"<<"[::]:80">>"#);
    assert_round_trip(
        Duration::from_millis(1500),
        "#{secs => 1,nanos => 500000000}",
    );
}

#[test]
fn lists_tuples_and_maps() {
    assert_round_trip((1, "a".to_owned()), r#"{1,<<"a">>}"#);
    assert_round_trip((1_u8, 2_u8), "{1,2}");
    assert_round_trip([1_u8; 3], "<<1,1,1>>");
    assert_round_trip(Point(-1, 1), "{-1,1}");
    assert_round_trip(vec![1_000, 2_000], "[1000,2000]");
    assert_round_trip(vec![1, 2], "[1,2]");
    assert_round_trip(Vec::<u16>::new(), "[]");
    assert_round_trip(vec![vec![0_i64], vec![]], "[[0],[]]");
    assert_round_trip(vec![(1_u8, 2_u8)], "[{1,2}]");
    assert_round_trip(vec![Some(1_u8), None], "[1,undefined]");
    assert_round_trip(vec![Some(1_u8), Some(2)], "[1,2]");
    assert_round_trip(vec!['a', 'b'], r#""ab""#);
    assert_round_trip(vec!['a', '日'], "[97,26085]");
    assert_round_trip(BTreeSet::from([7_u64]), "[7]");
    // Bytes become a binary. An empty `Vec` becomes a list, because serde does not reveal its item
    // type.
    assert_round_trip(vec![1_u8, 2], "<<1,2>>");
    assert_round_trip(vec![vec![1_u8], vec![]], "[<<1>>,[]]");
    assert_round_trip(Vec::<u8>::new(), "[]");
    assert_round_trip(
        user(),
        r#"#{name => <<"Ann">>,age => 42,email => undefined}"#,
    );
    assert_round_trip(BTreeMap::from([("a".to_owned(), 1)]), r#"#{<<"a">> => 1}"#);
    assert_round_trip(
        HashMap::from([((1_u8, true), vec![1_u8])]),
        "#{{1,true} => <<1>>}",
    );
    assert_round_trip(BTreeMap::from([(vec![2_u16], ())]), "#{[2] => ok}");
    assert_round_trip(
        BTreeMap::from([(Shape::Line(1, 2), 'a')]),
        "#{{line,1,2} => 97}",
    );
    assert_round_trip(HashMap::<bool, u8>::new(), "#{}");
}

#[test]
fn options_and_results() {
    assert_round_trip(None::<u8>, "undefined");
    assert_round_trip(Some(5), "5");
    assert_round_trip(Some(None::<u8>), "{some,undefined}");
    assert_round_trip(Some(Some(None::<u8>)), "{some,{some,undefined}}");
    assert_round_trip(Some(Some(5)), "5");
    assert_round_trip(Some(()), "ok");
    assert_round_trip(Some(Atom::new("nil")), "{some,nil}");
    assert_round_trip(Some((Atom::new("some"), 1)), "{some,{some,1}}");
    assert_round_trip(Some(Term::Atom(Atom::new("undefined"))), "{some,undefined}");
    type Outcome<T> = Result<T, String>;
    assert_round_trip(Outcome::<u8>::Ok(1), "{ok,1}");
    assert_round_trip(Outcome::<()>::Err("why".to_owned()), r#"{error,<<"why">>}"#);
    assert_round_trip(Outcome::<()>::Ok(()), "ok");
    assert_round_trip(Err::<u8, ()>(()), "error");
    assert_round_trip(Outcome::<Option<()>>::Ok(Some(())), "{ok,ok}");
    assert_round_trip(Outcome::<Outcome<()>>::Ok(Ok(())), "{ok,ok}");
    assert_round_trip(Outcome::<Atom>::Ok(Atom::new("ok")), "{ok,ok}");
    assert_round_trip(Outcome::<Option<u8>>::Ok(None), "{ok,undefined}");
}

#[test]
fn enums() {
    assert_round_trip(Shape::Nothing, "nothing");
    assert_round_trip(Shape::FewPoints(3), "{few_points,3}");
    assert_round_trip(vec![Shape::FewPoints(3)], "[{few_points,3}]");
    assert_round_trip(Shape::Line(1, -1), "{line,1,-1}");
    assert_round_trip(Shape::Circle { radius: 2 }, "{circle,#{radius => 2}}");
    assert_round_trip(Shape::Get, "'GET'");
    assert_round_trip(Shape::Elixir, "'Elixir.Shape'");
    assert_round_trip(Untagged::Number(5), "5");
    assert_round_trip(Untagged::Text("a".to_owned()), r#"<<"a">>"#);
    assert_round_trip(
        Untagged::User(user()),
        r#"#{name => <<"Ann">>,age => 42,email => undefined}"#,
    );
    assert_round_trip(
        Untagged::List(vec![0, u64::MAX]),
        "[0,18446744073709551615]",
    );
    assert_round_trip(Tagged::Empty, r#"#{type => <<"empty">>}"#);
    assert_round_trip(
        Tagged::User(user()),
        r#"#{type => <<"user">>,name => <<"Ann">>,age => 42,email => undefined}"#,
    );
    assert_round_trip(
        Tagged::Size { bytes: 7 },
        r#"#{type => <<"size">>,bytes => 7}"#,
    );
    assert_round_trip(Adjacent::Empty, "#{type => empty}");
    assert_round_trip(Adjacent::Pair(1, true), "#{type => pair,value => {1,true}}");
    let flat = Flat {
        id: 1,
        user: user(),
        rest: [("more".to_owned(), -1)].into(),
    };
    assert_round_trip(
        flat,
        r#"#{id => 1,name => <<"Ann">>,age => 42,email => undefined,more => -1}"#,
    );
    let chain = (0..100).fold(Chain::End, |chain, _| Chain::Link(Box::new(chain)));
    assert_round_trip(
        chain,
        &format!("{}end{}", "{link,".repeat(100), "}".repeat(100)).replace("end", "'end'"),
    );
}

fn pid() -> Pid {
    Pid {
        node: Atom::new("a@host"),
        id: 85,
        serial: 1,
        creation: 7,
    }
}

fn reference() -> Reference {
    Reference {
        node: Atom::new("a@host"),
        creation: 7,
        numbers: vec![1, 2, 3],
    }
}

/// Returns sample terms of the various kinds.
fn all_terms() -> Vec<Term> {
    let one = Term::Integer(1);
    let function = [&[tag::EXPORT][..], b"\x77\x05lists\x77\x03map\x61\x02"].concat();
    vec![
        atom("Not plain"),
        Term::Integer(i64::MIN),
        Term::BigInteger {
            is_negative: true,
            digits: vec![1; 300],
        },
        Term::Float(1.5),
        Term::Binary(vec![0, 255]),
        Term::Bits(vec![1, 0x80], 1),
        Term::Tuple(vec![one.clone(); 256]),
        Term::List(vec![one.clone(), Term::List(vec![])]),
        Term::ImproperList(vec![one.clone()], Box::new(atom("tail"))),
        Term::Map(Pairs(vec![
            (one.clone(), one.clone()),
            (Term::Float(1.0), one),
        ])),
        Term::Pid(pid()),
        Term::Port(Atom::new("a@host"), u64::MAX, 7),
        Term::Reference(reference()),
        Term::Function(function),
    ]
}

#[test]
fn the_types_of_this_module_survive_every_encoding() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct All {
        atom: Atom,
        text: Charlist,
        pid: Pid,
        reference: Reference,
        terms: Vec<Term>,
    }
    let all = || {
        let text = Charlist::new("é日");
        All {
            atom: Atom::new("é"),
            text,
            pid: pid(),
            reference: reference(),
            terms: all_terms(),
        }
    };
    assert_eq!(term(&all()).get(), Ok(all()));
    assert_eq!(
        postcard::from_bytes(&postcard::to_vec(&all()).unwrap()),
        Ok(all())
    );
    assert_eq!(
        rmp_serde::from_slice::<All>(&rmp_serde::to_vec(&all()).unwrap()).unwrap(),
        all()
    );
    assert_eq!(
        rmp_serde::from_slice::<All>(&rmp_serde::to_vec_named(&all()).unwrap()).unwrap(),
        all()
    );

    for one in all_terms() {
        assert_eq!(Term::from_binary(&one.to_binary()).as_ref(), Ok(&one));
        assert_eq!(term(&one), one);
    }
    assert_round_trip(Atom::new("ok"), "ok");
    assert_round_trip(Charlist::new("abc"), r#""abc""#);
    assert_round_trip(pid(), "<a@host.85.1>");
    assert_round_trip(reference(), "#Ref<a@host.3.2.1>");
    assert_eq!(
        term(&5).get::<Pid>().unwrap_err().to_string(),
        "5 is not a Pid"
    );
    assert_eq!(
        term("ok").get::<Atom>().unwrap_err().to_string(),
        r#"expected an atom, got <<"ok">>"#
    );
}

/// Returns the atom `name` as a term.
fn atom(name: &'static str) -> Term {
    Term::Atom(Atom::new(name))
}

/// Asserts that the term for `from` is deserialized as `value`.
#[track_caller]
fn assert_reads_as<T: DeserializeOwned + PartialEq + Debug>(from: &impl Serialize, value: T) {
    let term = term(from);
    assert_eq!(term.get::<T>(), Ok(value), "{term}");
}

/// Asserts that deserializing the term for `from` as a `T` fails with the message `why`.
#[track_caller]
fn assert_refused<T: DeserializeOwned + Debug>(from: &impl Serialize, why: &str) {
    assert_eq!(term(from).get::<T>().unwrap_err().to_string(), why);
}

#[test]
fn what_erlang_writes_is_accepted() {
    // `term_to_binary("abc")`.
    let string = Term::from_binary(b"\x83\x6b\x00\x03abc").unwrap();
    let strings = [
        string,
        term(&Charlist::new("abc")),
        term("abc"),
        atom("abc"),
    ];
    for text in &strings {
        assert_reads_as(text, "abc".to_owned());
    }
    assert_reads_as(&Charlist::new("é日"), "é日".to_owned());
    assert_reads_as(&Charlist::new(""), String::new());
    assert_reads_as(&Charlist::new("ab"), vec![97_u8, 98]);
    assert_reads_as(&Charlist::new("ab"), vec![Some(97), Some(98)]);
    assert_reads_as(&Charlist::new(""), Vec::<u8>::new());
    assert_reads_as(&"ab", vec![97_u8, 98]);
    assert_reads_as(&"a", 'a');
    assert_reads_as(&atom("nil"), None::<u8>);
    assert_reads_as(&atom("nil"), ());
    assert_reads_as(&Term::Tuple(vec![]), ());
    assert_reads_as(&1, 1.0);
    assert_reads_as(&vec![1_u16, 2], (1, 2));
    assert_reads_as(&vec![1_u16, 2], [1, 2]);

    // A map with other keys, a list of pairs, a list of options, and a record.
    let name = (atom("name"), "Ann");
    let age = (atom("age"), 42);
    let more = Term::Map(Pairs(vec![
        (term("name"), Term::Binary(b"Ann".to_vec())),
        (atom("age"), term(&42)),
        (term(&(1, 2)), term(&1)),
        (atom("__struct__"), atom("Elixir.User")),
    ]));
    assert_reads_as(&more, user());
    assert_reads_as(&vec![term(&name), term(&age)], user());
    assert_reads_as(&(atom("user"), "Ann", 42, atom("undefined")), user());
    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default)]
    struct Options {
        binary: Option<bool>,
        packet: u8,
    }
    assert_reads_as(
        &vec![atom("binary"), term(&(atom("packet"), 4))],
        Options {
            binary: Some(true),
            packet: 4,
        },
    );
    assert_reads_as(&vec![0; 0], Options::default());
    assert_reads_as(&vec![(atom("a"), 1)], BTreeMap::from([("a".to_owned(), 1)]));

    assert_reads_as(&atom("ok"), Ok::<(), String>(()));
    assert_reads_as(&(atom("ok"), atom("ok")), Ok::<(), String>(()));
    assert_reads_as(
        &(atom("error"), atom("enoent")),
        Err::<(), _>("enoent".to_owned()),
    );
    assert_reads_as(&atom("error"), Err::<u8, _>(()));
    assert_reads_as(&atom("error"), Err::<u8, _>(Atom::new("error")));
    assert_reads_as(&atom("GET"), Shape::Get);
    assert_reads_as(&atom("Nothing"), Shape::Nothing);
    assert_reads_as(&"nothing", Shape::Nothing);
    assert!(
        all_terms()
            .iter()
            .all(|term| term.get::<IgnoredAny>().is_ok())
    );
}

#[test]
fn an_error_names_the_field_and_shows_the_term() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Outer {
        limits: Vec<Inner>,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Inner {
        load: f32,
    }
    let error = |load| {
        Term::new(&Outer {
            limits: vec![Inner { load }],
        })
        .unwrap_err()
        .to_string()
    };
    assert_eq!(
        error(f32::NAN),
        "field `limits.load`: NaN is not a valid Erlang float"
    );
    assert_eq!(
        error(f32::INFINITY),
        "field `limits.load`: inf is not a valid Erlang float"
    );
    let error = Term::new(&HashMap::from([("a", f64::NAN)]))
        .unwrap_err()
        .to_string();
    assert_eq!(error, r#"field `<<"a">>`: NaN is not a valid Erlang float"#);
    assert_eq!(
        Term::new(&Term::Float(f64::NAN)).unwrap_err().to_string(),
        DecodeError::Float.to_string()
    );
    let long = Atom::new("é".repeat(256));
    assert_eq!(
        Term::new(&long).unwrap_err().to_string(),
        "an atom has at most 255 characters"
    );
    assert_eq!(
        Term::new(&Term::Atom(long)).unwrap_err().to_string(),
        DecodeError::Atom.to_string()
    );
    assert_round_trip(
        Atom::new("é".repeat(255)),
        &format!("'{}'", "é".repeat(255)),
    );
    let mut out = vec![1];
    assert!(super::append(&(1, f64::NAN), &mut out).is_err() && out == [1]);

    let outer = term(&BTreeMap::from([(
        "limits",
        vec![BTreeMap::from([("load", "high")])],
    )]));
    let why = r#"field `<<"limits">>.<<"load">>`: expected a float, got <<"high">>"#;
    assert_refused::<Outer>(&outer, why);
    // An atom or error tuple that a function returns on failure is not mistaken for a value.
    assert_refused::<String>(&false, "expected a text, got false");
    assert_refused::<String>(&None::<u8>, "expected a text, got undefined");
    assert_refused::<Vec<String>>(
        &(atom("error"), atom("enoent")),
        "expected a list, got {error,enoent}",
    );
    assert_refused::<Meters>(&(atom("error"), 1), "expected a float, got {error,1}");
    assert_refused::<Inner>(&(atom("error"), 1), "expected a map, got {error,1}");
    assert_refused::<()>(&atom("error"), "expected `ok`, got error");
    assert_refused::<u8>(&300, "invalid value: integer `300`, expected u8");
    assert_refused::<u8>(
        &vec!["a".repeat(1000)],
        &format!("expected an integer, got [<<\"{}...", "a".repeat(196)),
    );
    assert_refused::<(u8, u8)>(&vec![1_u16; 3], "expected 2 items, got [1,1,1]");
    assert_refused::<i128>(
        &all_terms()[2],
        &format!(
            "expected an integer of at most 128 bits, got -16#{}...",
            "10".repeat(98)
        ),
    );
    let why = "unknown variant `square`, expected one of `Nothing`, `FewPoints`, `Line`, `Circle`, \
               `GET`, `Elixir.Shape`";
    assert_refused::<Shape>(&atom("square"), why);
    assert_refused::<Shape>(
        &(atom("circle"), 1, 2),
        "expected an atom and a map, got {circle,1,2}",
    );
    // Serde drops newtype names when it reads an untagged enum. A `Term` is recognised by its
    // newtype name, so such an enum cannot contain one.
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Any {
        Term(Term),
    }
    assert!(term(&5).get::<Any>().is_err());
    let error: InvalidTerm = serde::de::Error::custom("why");
    assert_eq!(error.to_string(), "why");
}
