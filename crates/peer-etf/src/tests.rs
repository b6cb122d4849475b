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

use super::reader::{DEPTH, DEPTH_OF_VALUES, Problem};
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
fn is<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T, text: &str) {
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
    is(0_u8, "0");
    is(u8::MAX, "255");
    is(i8::MIN, "-128");
    is(i16::MIN, "-32768");
    is(u16::MAX, "65535");
    is(i32::MIN, "-2147483648");
    is(i32::MAX, "2147483647");
    is(u32::MAX, "4294967295");
    is(1_i64 << 40, "1099511627776");
    is(i64::MIN, "-9223372036854775808");
    is(i64::MAX, "9223372036854775807");
    is(u64::MAX, "18446744073709551615");
    is(i128::MIN, "-170141183460469231731687303715884105728");
    is(i128::MAX, "170141183460469231731687303715884105727");
    is(u128::MAX, "16#FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF");
    is(usize::MAX, "18446744073709551615");
    is(NonZeroU8::MIN, "1");
    is(0.5_f64, "0.5");
    is(-0.0_f64, "-0.0");
    is(1e300_f64, "1.0e300");
    is(f64::MIN_POSITIVE, "2.2250738585072014e-308");
    is(0.25_f32, "0.25");
    is(true, "true");
    is(false, "false");
    is('a', "97");
    is('é', "233");
    is("text".to_owned(), r#"<<"text">>"#);
    is("\"é\"\n日".to_owned(), r#"<<"\"é\"\n日"/utf8>>"#);
    is(String::new(), "<<>>");
    is(Cow::Borrowed("text"), r#"<<"text">>"#);
    is(PathBuf::from("/tmp"), r#"<<"/tmp">>"#);
    is((), "ok");
    is(Marker, "marker");
    is(Meters(1.5), "1.5");
    is(IpAddr::V4(Ipv4Addr::LOCALHOST), r#"<<"127.0.0.1">>"#);
    is(SocketAddr::from(([0; 16], 80)), r#"<<"[::]:80">>"#);
    is(
        Duration::from_millis(1500),
        "#{secs => 1,nanos => 500000000}",
    );
}

#[test]
fn lists_tuples_and_maps() {
    is((1, "a".to_owned()), r#"{1,<<"a">>}"#);
    is((1_u8, 2_u8), "{1,2}");
    is([1_u8; 3], "<<1,1,1>>");
    is(Point(-1, 1), "{-1,1}");
    is(vec![1_000, 2_000], "[1000,2000]");
    is(vec![1, 2], "[1,2]");
    is(Vec::<u16>::new(), "[]");
    is(vec![vec![0_i64], vec![]], "[[0],[]]");
    is(vec![(1_u8, 2_u8)], "[{1,2}]");
    is(vec![Some(1_u8), None], "[1,undefined]");
    is(vec![Some(1_u8), Some(2)], "[1,2]");
    is(vec!['a', 'b'], r#""ab""#);
    is(vec!['a', '日'], "[97,26085]");
    is(BTreeSet::from([7_u64]), "[7]");
    // Bytes become a binary. An empty `Vec` becomes a list, because serde does not reveal its item
    // type.
    is(vec![1_u8, 2], "<<1,2>>");
    is(vec![vec![1_u8], vec![]], "[<<1>>,[]]");
    is(Vec::<u8>::new(), "[]");
    is(
        user(),
        r#"#{name => <<"Ann">>,age => 42,email => undefined}"#,
    );
    is(BTreeMap::from([("a".to_owned(), 1)]), r#"#{<<"a">> => 1}"#);
    is(
        HashMap::from([((1_u8, true), vec![1_u8])]),
        "#{{1,true} => <<1>>}",
    );
    is(BTreeMap::from([(vec![2_u16], ())]), "#{[2] => ok}");
    is(
        BTreeMap::from([(Shape::Line(1, 2), 'a')]),
        "#{{line,1,2} => 97}",
    );
    is(HashMap::<bool, u8>::new(), "#{}");
}

#[test]
fn options_and_results() {
    is(None::<u8>, "undefined");
    is(Some(5), "5");
    is(Some(None::<u8>), "{some,undefined}");
    is(Some(Some(None::<u8>)), "{some,{some,undefined}}");
    is(Some(Some(5)), "5");
    is(Some(()), "ok");
    is(Some(Atom::new("nil")), "{some,nil}");
    is(Some((Atom::new("some"), 1)), "{some,{some,1}}");
    is(Some(Term::Atom(Atom::new("undefined"))), "{some,undefined}");
    type Outcome<T> = Result<T, String>;
    is(Outcome::<u8>::Ok(1), "{ok,1}");
    is(Outcome::<()>::Err("why".to_owned()), r#"{error,<<"why">>}"#);
    is(Outcome::<()>::Ok(()), "ok");
    is(Err::<u8, ()>(()), "error");
    is(Outcome::<Option<()>>::Ok(Some(())), "{ok,ok}");
    is(Outcome::<Outcome<()>>::Ok(Ok(())), "{ok,ok}");
    is(Outcome::<Atom>::Ok(Atom::new("ok")), "{ok,ok}");
    is(Outcome::<Option<u8>>::Ok(None), "{ok,undefined}");
}

#[test]
fn enums() {
    is(Shape::Nothing, "nothing");
    is(Shape::FewPoints(3), "{few_points,3}");
    is(vec![Shape::FewPoints(3)], "[{few_points,3}]");
    is(Shape::Line(1, -1), "{line,1,-1}");
    is(Shape::Circle { radius: 2 }, "{circle,#{radius => 2}}");
    is(Shape::Get, "'GET'");
    is(Shape::Elixir, "'Elixir.Shape'");
    is(Untagged::Number(5), "5");
    is(Untagged::Text("a".to_owned()), r#"<<"a">>"#);
    is(
        Untagged::User(user()),
        r#"#{name => <<"Ann">>,age => 42,email => undefined}"#,
    );
    is(
        Untagged::List(vec![0, u64::MAX]),
        "[0,18446744073709551615]",
    );
    is(Tagged::Empty, r#"#{type => <<"empty">>}"#);
    is(
        Tagged::User(user()),
        r#"#{type => <<"user">>,name => <<"Ann">>,age => 42,email => undefined}"#,
    );
    is(
        Tagged::Size { bytes: 7 },
        r#"#{type => <<"size">>,bytes => 7}"#,
    );
    is(Adjacent::Empty, "#{type => empty}");
    is(Adjacent::Pair(1, true), "#{type => pair,value => {1,true}}");
    let flat = Flat {
        id: 1,
        user: user(),
        rest: [("more".to_owned(), -1)].into(),
    };
    is(
        flat,
        r#"#{id => 1,name => <<"Ann">>,age => 42,email => undefined,more => -1}"#,
    );
    let chain = (0..100).fold(Chain::End, |chain, _| Chain::Link(Box::new(chain)));
    is(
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
    let (one, atom) = (Term::Integer(1), |name| Term::Atom(Atom::new(name)));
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
        postcard::from_bytes(&postcard::to_extend(&all(), Vec::new()).unwrap()),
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
    is(Atom::new("ok"), "ok");
    is(Charlist::new("abc"), r#""abc""#);
    is(pid(), "<a@host.85.1>");
    is(reference(), "#Ref<a@host.3.2.1>");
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

#[track_caller]
fn reads<T: DeserializeOwned + PartialEq + Debug>(from: &impl Serialize, value: T) {
    let term = term(from);
    assert_eq!(term.get::<T>(), Ok(value), "{term}");
}

#[track_caller]
fn refuses<T: DeserializeOwned + Debug>(from: &impl Serialize, why: &str) {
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
    strings
        .iter()
        .for_each(|text| reads(text, "abc".to_owned()));
    reads(&Charlist::new("é日"), "é日".to_owned());
    reads(&Charlist::new(""), String::new());
    reads(&Charlist::new("ab"), vec![97_u8, 98]);
    reads(&Charlist::new("ab"), vec![Some(97), Some(98)]);
    reads(&Charlist::new(""), Vec::<u8>::new());
    reads(&"ab", vec![97_u8, 98]);
    reads(&"a", 'a');
    reads(&atom("nil"), None::<u8>);
    reads(&atom("nil"), ());
    reads(&Term::Tuple(vec![]), ());
    reads(&1, 1.0);
    reads(&vec![1_u16, 2], (1, 2));
    reads(&vec![1_u16, 2], [1, 2]);

    // A map with other keys, a list of pairs, a list of options, and a record.
    let (name, age) = ((atom("name"), "Ann"), (atom("age"), 42));
    let more = Term::Map(Pairs(vec![
        (term("name"), Term::Binary(b"Ann".to_vec())),
        (atom("age"), term(&42)),
        (term(&(1, 2)), term(&1)),
        (atom("__struct__"), atom("Elixir.User")),
    ]));
    reads(&more, user());
    reads(&vec![term(&name), term(&age)], user());
    reads(&(atom("user"), "Ann", 42, atom("undefined")), user());
    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default)]
    struct Options {
        binary: Option<bool>,
        packet: u8,
    }
    reads(
        &vec![atom("binary"), term(&(atom("packet"), 4))],
        Options {
            binary: Some(true),
            packet: 4,
        },
    );
    reads(&vec![0; 0], Options::default());
    reads(&vec![(atom("a"), 1)], BTreeMap::from([("a".to_owned(), 1)]));

    reads(&atom("ok"), Ok::<(), String>(()));
    reads(&(atom("ok"), atom("ok")), Ok::<(), String>(()));
    reads(
        &(atom("error"), atom("enoent")),
        Err::<(), _>("enoent".to_owned()),
    );
    reads(&atom("error"), Err::<u8, _>(()));
    reads(&atom("error"), Err::<u8, _>(Atom::new("error")));
    reads(&atom("GET"), Shape::Get);
    reads(&atom("Nothing"), Shape::Nothing);
    reads(&"nothing", Shape::Nothing);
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
        Problem::Float.to_string()
    );
    let long = Atom::new("é".repeat(256));
    assert_eq!(
        Term::new(&long).unwrap_err().to_string(),
        "an atom has at most 255 characters"
    );
    assert_eq!(
        Term::new(&Term::Atom(long)).unwrap_err().to_string(),
        Problem::Atom.to_string()
    );
    is(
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
    refuses::<Outer>(&outer, why);
    // An atom or error tuple that a function returns on failure is not mistaken for a value.
    refuses::<String>(&false, "expected a text, got false");
    refuses::<String>(&None::<u8>, "expected a text, got undefined");
    refuses::<Vec<String>>(
        &(atom("error"), atom("enoent")),
        "expected a list, got {error,enoent}",
    );
    refuses::<Meters>(&(atom("error"), 1), "expected a float, got {error,1}");
    refuses::<Inner>(&(atom("error"), 1), "expected a map, got {error,1}");
    refuses::<()>(&atom("error"), "expected `ok`, got error");
    refuses::<u8>(&300, "invalid value: integer `300`, expected u8");
    refuses::<u8>(
        &vec!["a".repeat(1000)],
        &format!("expected an integer, got [<<\"{}...", "a".repeat(196)),
    );
    refuses::<(u8, u8)>(&vec![1_u16; 3], "expected 2 items, got [1,1,1]");
    refuses::<i128>(
        &all_terms()[2],
        &format!(
            "expected an integer of at most 128 bits, got -16#{}...",
            "10".repeat(98)
        ),
    );
    let why = "unknown variant `square`, expected one of `Nothing`, `FewPoints`, `Line`, `Circle`, \
               `GET`, `Elixir.Shape`";
    refuses::<Shape>(&atom("square"), why);
    refuses::<Shape>(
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
