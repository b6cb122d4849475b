//! Tests for malformed input: bytes that are not a term, or lengths that exceed the input.

use super::*;

/// Returns the error message for `bytes`, after checking that every way to decode them gives the
/// same error.
#[track_caller]
fn error_message(bytes: &[u8]) -> String {
    let error = Term::from_binary(bytes).unwrap_err().to_string();
    assert!(error.len() < 200, "{error}");
    if let [tag::VERSION, rest @ ..] = bytes
        && rest.first() != Some(&tag::COMPRESSED)
    {
        // Rust values have a lower limit on their depth than terms.
        let same = error.replace(&MAX_TERM_DEPTH.to_string(), &MAX_VALUE_DEPTH.to_string());
        assert_eq!(
            super::super::decode::<Vec<String>>(rest)
                .unwrap_err()
                .to_string(),
            same
        );
        assert_eq!(
            super::super::decode::<IgnoredAny>(rest)
                .unwrap_err()
                .to_string(),
            same
        );
    }
    error
}

#[test]
fn a_length_is_no_promise() {
    let short = DecodeError::Short.to_string();
    for tag in [
        tag::LIST,
        tag::LARGE_TUPLE,
        tag::MAP,
        tag::BINARY,
        tag::BIT_BINARY,
        tag::LARGE_BIG,
        tag::NEW_FUNCTION,
    ] {
        assert_eq!(
            error_message(&[131, tag, 255, 255, 255, 255]),
            short,
            "{tag}"
        );
        assert_eq!(
            error_message(&[131, tag, 255, 255, 255, 255, 0, 0, 0]),
            short,
            "{tag}"
        );
    }
    assert_eq!(error_message(&[131, tag::SMALL_TUPLE, 255]), short);
    assert_eq!(error_message(&[131, tag::NEW_FUNCTION, 0, 0, 0, 0]), short);
    assert_eq!(error_message(&[131, tag::STRING, 255, 255]), short);
    assert_eq!(
        error_message(&[131, tag::NEWER_REFERENCE, 255, 255, 119, 0, 0, 0, 0, 0]),
        short
    );
    assert_eq!(error_message(&[131]), short);
    assert_eq!(error_message(&[131, tag::COMPRESSED, 0, 0]), short);
    assert!(
        error_message(&[131, tag::COMPRESSED, 255, 255, 255, 255]).contains("more than 67108864")
    );
    assert!(
        error_message(&[131, tag::COMPRESSED, 3, 255, 255, 255])
            .starts_with("cannot decompress the term: ")
    );
    assert!(error_message(&[]).contains("131") && error_message(&[130, 97, 1]).contains("131"));
}

#[test]
fn nested_terms_have_a_limit() {
    // Test each way to nest terms deeply: in tuples, in list items, in list tails and in maps.
    for opening in [
        &[tag::SMALL_TUPLE, 1][..],
        &[tag::LIST, 0, 0, 0, 1],
        &[116, 0, 0, 0, 1, 106],
        &[108, 0, 0, 0, 1, 106],
    ] {
        let nested = |levels| [&[131][..], &opening.repeat(levels), &[106, 106]].concat();
        assert_eq!(
            error_message(&nested(1_000_000)),
            DecodeError::Deep(MAX_TERM_DEPTH).to_string()
        );
        assert_eq!(
            error_message(&nested(MAX_TERM_DEPTH + 1)),
            DecodeError::Deep(MAX_TERM_DEPTH).to_string()
        );
    }
    // Terms at the maximum depth must not overflow the stack of a thread.
    let chain = |levels| (0..levels).fold(Chain::End, |chain, _| Chain::Link(Box::new(chain)));
    let deepest = term(&chain(MAX_TERM_DEPTH));
    assert_eq!(deepest.to_string().matches("link").count(), MAX_TERM_DEPTH);
    assert_eq!(deepest, deepest.clone());
    assert_eq!(
        deepest.get::<Chain>().unwrap_err().to_string(),
        DecodeError::Deep(MAX_VALUE_DEPTH).to_string()
    );

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Tree {
        name: String,
        one: Option<Box<Tree>>,
        more: Vec<Tree>,
    }
    let tree = (0..MAX_VALUE_DEPTH / 2).fold(None, |one, _| {
        let tree = Tree {
            name: String::new(),
            one,
            more: vec![],
        };
        Some(Box::new(Tree {
            name: String::new(),
            one: None,
            more: vec![tree],
        }))
    });
    assert!(
        term(&tree).get::<Option<Box<Tree>>>().is_err(),
        "three levels each"
    );
    let tree = (0..MAX_VALUE_DEPTH).fold(None, |one, _| {
        Some(Box::new(Tree {
            name: String::new(),
            one,
            more: vec![],
        }))
    });
    assert_eq!(term(&tree).get(), Ok(tree));
}

#[test]
fn a_term_inside_a_name_is_no_name() {
    let pid = [tag::NEW_PID, 119, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0];
    for tag in [
        tag::NEW_PID,
        tag::PID,
        tag::NEW_PORT,
        tag::V4_PORT,
        tag::PORT,
        tag::REFERENCE,
        tag::EXPORT,
    ] {
        assert_eq!(
            error_message(&[&[131, tag], &pid[..]].concat()),
            DecodeError::Other("an atom").to_string()
        );
        assert_eq!(
            error_message(&[&[131][..], &[tag].repeat(1_000_000)].concat()),
            DecodeError::Other("an atom").to_string()
        );
    }
}

#[test]
fn what_erlang_has_not_is_refused() {
    let cases: [(&[u8], DecodeError); 10] = [
        (&[tag::SMALL_ATOM_UTF8, 1, 0xff], DecodeError::Atom),
        (
            &[&[tag::ATOM_UTF8, 1, 0][..], &[b'a'; 256]].concat(),
            DecodeError::Atom,
        ),
        (
            &[&[tag::ATOM, 1, 0][..], &[b'a'; 256]].concat(),
            DecodeError::Atom,
        ),
        (
            &[tag::NEW_FLOAT, 0x7f, 0xf0, 0, 0, 0, 0, 0, 0],
            DecodeError::Float,
        ),
        (&[&[tag::FLOAT][..], &[0; 31]].concat(), DecodeError::Float),
        (&[tag::BIT_BINARY, 0, 0, 0, 1, 9, 0], DecodeError::Bits),
        (&[tag::BIT_BINARY, 0, 0, 0, 1, 0, 0], DecodeError::Bits),
        (&[tag::BIT_BINARY, 0, 0, 0, 0, 1], DecodeError::Bits),
        (&[tag::NIL, 0, 0], DecodeError::Rest(2)),
        (&[0], DecodeError::Tag(0)),
    ];
    for (bytes, expected) in cases {
        assert_eq!(
            error_message(&[&[131], bytes].concat()),
            expected.to_string()
        );
    }
}

/// The decoder allocates only the tree of terms, and each term in the tree consumes at least one
/// byte of input.
#[test]
fn memory_is_bounded_by_the_input() {
    assert!(size_of::<Term>() <= 64, "{}", size_of::<Term>());
    let nils = [
        &[tag::LIST][..],
        &1_000_u32.to_be_bytes(),
        &[tag::NIL; 1_001],
    ]
    .concat();
    let Ok(Term::List(terms)) = Term::decode(&nils) else {
        panic!("a list")
    };
    assert_eq!((terms.len(), terms.capacity()), (1_000, 1_000));
}
