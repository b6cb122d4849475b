//! The seed inputs of the fuzzers: data from well-behaved peers and origins, and data from
//! unrelated programs.

use std::net::SocketAddr;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::{BARRIER_TIMEOUT, UNLIMITED};
use peer_node::api::barrier::{BarrierMembers, BarrierOutcome, BrokenBarrier};
use peer_node::api::codec::Encoding;
use peer_node::api::mailbox::MessageTarget;
use peer_node::diag::error::BarrierBreakCause;
use peer_node::diag::panic::from_payload;
use peer_node::protocol::registry::RemoteFn;
use peer_node::protocol::wire::closure::ObjectId;
use peer_node::protocol::wire::message::{
    self, BootSpec, CallRefusal, ControlTransport, FunctionRef, ToOrigin, ToPeer,
};
use peer_node::protocol::wire::{DEFAULT_FRAME_LIMIT, MAGIC, PROTOCOL_VERSION};
use serde::Serialize;

use super::hello::TOKEN;
use super::messages::SamplePayload;
use super::stream::LENGTH_PREFIX_BYTES;

/// Returns the seed inputs for the named fuzz target.
pub(super) fn of(target: &str) -> Vec<Vec<u8>> {
    match target {
        "cargo" => super::cargo::seeds(),
        "console" => console(),
        "cores" => super::cores::seeds(),
        "frames" => frames(),
        "hello" => hello(),
        #[cfg(unix)]
        "locks" => super::locks::seeds(),
        "logs" => super::logs::seeds(),
        "secrets" => super::secrets::seeds(),
        "http" => super::http::seeds(),
        "payloads" => super::payloads::seeds(),
        #[cfg(erlang)]
        "terms" => terms(),
        "messages" => all_frames()
            .iter()
            .map(|frame| frame[LENGTH_PREFIX_BYTES..].to_vec())
            .collect(),
        _ => panic!("no seeds for `{target}`: write some"),
    }
}

fn all_frames() -> Vec<Vec<u8>> {
    let mut frames = frames_to_peer();
    frames.extend(frames_to_origin());
    frames
}

fn frame<M: Serialize>(message: &M, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    message::append(&mut frame, DEFAULT_FRAME_LIMIT, message, payload)
        .expect("shorter than the limit");
    frame
}

fn hello_message() -> ToOrigin<'static> {
    ToOrigin::Hello {
        protocol: PROTOCOL_VERSION,
        token: TOKEN,
        build: 1 << 99,
        os_pid: 4711,
        host: "host",
        home: u128::MAX,
    }
}

/// A payload in both encodings.
fn payloads() -> [Vec<u8>; 2] {
    let table = [("key".to_owned(), vec![None, Some(0.5), Some(f64::NAN)])].into();
    let payload: SamplePayload = (
        "some text".to_owned(),
        vec![0, 300, u64::MAX],
        -2,
        table,
        Err('é'),
    );

    [Encoding::Postcard, Encoding::MessagePack].map(|encoding| {
        let mut bytes = Vec::new();
        encoding
            .append(&payload, &mut bytes)
            .expect("it can be encoded");
        bytes
    })
}

/// Returns sample frames of the messages that an origin sends. Their values are arbitrary.
fn frames_to_peer() -> Vec<Vec<u8>> {
    let [postcard, message_pack] = payloads();
    let boot = |transport| {
        ToPeer::Boot(BootSpec {
            protocol: PROTOCOL_VERSION,
            name: "suite-case-1-4711".to_owned(),
            host: Some("localhost".to_owned()),
            longnames: true,
            origin: "suite-4710@host".to_owned(),
            token: TOKEN,
            transport,
            build: 1 << 99,
            frame_limit: u32::MAX,
            terminal_pid: Some(1),
            has_input: true,
            announces_crashes: true,
            debug: false,
            directory: Some("/tmp/suite-case-4710-1/suite-case-1-4711".into()),
        })
    };

    let addresses: Vec<SocketAddr> = ["127.0.0.1:4000", "[::1]:65535"]
        .iter()
        .map(|text| text.parse().expect("an address"))
        .collect();
    let named = FunctionRef::Named {
        module: "mydb::admin",
        name: "rows",
        signature: "rows(String) -> u64",
    };
    let to = MessageTarget::Name("inbox".to_owned());
    let broken = BrokenBarrier {
        node: Some("suite-case-2-4711@host".to_owned()),
        output: "no quorum".to_owned(),
        ..BrokenBarrier::new(
            BarrierBreakCause::Down(Reason::Protocol("no magic".to_owned())),
            "the node went down",
        )
        .with_hint("look")
    };
    let closure = ToPeer::Closure {
        seq: 3,
        cast_at: None,
        name: "closure at tests/kv.rs:7:5",
        code: RemoteFn::<(), _>::closure_code(|| ()).expect("it captures nothing"),
    };

    vec![
        frame(&boot(ControlTransport::StandardIo), &[]),
        frame(
            &boot(ControlTransport::Tcp {
                addresses,
                heartbeat: true,
            }),
            &[],
        ),
        frame(
            &ToPeer::Call {
                seq: 1,
                function: FunctionRef::Typed("suite::sum"),
            },
            &postcard,
        ),
        frame(&ToPeer::Cast { function: named }, &message_pack),
        frame(
            &ToPeer::Message {
                to,
                type_name: "suite::Ping",
                encoding: Encoding::Postcard,
            },
            &postcard,
        ),
        frame(&ToPeer::Halt, &[]),
        frame(&ToPeer::Shutdown, &[]),
        frame(&ToPeer::Input, b"a line\n"),
        frame(&ToPeer::EndOfInput, &[]),
        frame(&ToPeer::Ping, &[]),
        frame(
            &ToPeer::Barrier {
                id: 1,
                verdict: BarrierOutcome::Passed,
            },
            &[],
        ),
        frame(
            &ToPeer::Barrier {
                id: u64::MAX,
                verdict: BarrierOutcome::Broken(broken),
            },
            &[],
        ),
        frame(&ToPeer::Backtrace { seq: 300, panic: 2 }, &[]),
        frame(&ToPeer::NotifyBegin { seq: 3 }, &[]),
        frame(&closure, &[0]),
        frame(
            &ToPeer::Cancel {
                seq: 3,
                id: ObjectId(7),
            },
            &[],
        ),
        frame(
            &ToPeer::DropObject {
                seq: 4,
                id: ObjectId(7),
            },
            &[],
        ),
        frame(
            &ToPeer::Apply {
                seq: 2,
                function: FunctionRef::Named {
                    module: "kv",
                    name: "len",
                    signature: "",
                },
            },
            &[0],
        ),
    ]
}

/// Returns sample frames of the messages that a node sends. Their values are arbitrary.
fn frames_to_origin() -> Vec<Vec<u8>> {
    let [postcard, message_pack] = payloads();
    let to = MessageTarget::Address {
        home: 7,
        table: 1,
        name: "replies".to_owned(),
    };
    let arrive = |id, members, timeout| ToOrigin::Arrive {
        id,
        name: "loaded",
        members,
        timeout,
    };
    let panic = from_payload(Box::new("attempt to divide by zero"));

    vec![
        frame(&hello_message(), &[]),
        frame(&ToOrigin::Started { node: "node@host" }, &[]),
        frame(&ToOrigin::Reply { seq: u64::MAX }, &postcard),
        frame(&ToOrigin::Panic { seq: 2, panic }, &[]),
        frame(
            &ToOrigin::Refused {
                seq: 300,
                refusal: CallRefusal::BadArg,
                text: "rows(u8)",
            },
            &[],
        ),
        frame(
            &ToOrigin::Message {
                to,
                type_name: "u32",
                encoding: Encoding::MessagePack,
            },
            &message_pack,
        ),
        frame(
            &ToOrigin::Note {
                text: "a message to nobody",
            },
            &[],
        ),
        frame(&ToOrigin::Pong, &[]),
        frame(&ToOrigin::Bye, &[]),
        frame(&arrive(300, BarrierMembers::All, UNLIMITED), &[]),
        frame(&arrive(1, BarrierMembers::Count(4), BARRIER_TIMEOUT), &[]),
        frame(&ToOrigin::Withdraw { id: 300 }, &[]),
        frame(
            &ToOrigin::Lost {
                text: "a cast has failed",
            },
            &[],
        ),
    ]
}

/// The first two bytes of each seed select the frame limit and the sizes of the reads.
fn frames() -> Vec<Vec<u8>> {
    let stream = all_frames().concat();
    vec![
        [&[6, 3], &stream[..]].concat(),
        // Edge cases: text instead of a frame, a length prefix without its data, an empty frame,
        // and a truncated frame.
        b"\x06\x02Segmentation fault".to_vec(),
        b"\x06\x02\x03\xff\xff\xffabc".to_vec(),
        b"\x07\x02\0\0\0\0\0\0\0\x01x\0\0\0\x09half".to_vec(),
        [
            b"\x06\x02",
            &message::to_frame(&ToOrigin::Bye)[..],
            b"text",
            MAGIC,
            b"\0\0\0\x01x",
        ]
        .concat(),
    ]
}

/// Returns valid handshakes, and ones without the magic, with a wrong token or with another
/// message.
fn hello() -> Vec<Vec<u8>> {
    let hello_frame = message::to_frame(&hello_message());
    let handshake = [&MAGIC[..], &hello_frame].concat();

    let mut wrong_token = handshake.clone();
    let token_end = wrong_token
        .iter()
        .rposition(|byte| *byte == 0xfe)
        .expect("the last byte of the token");
    wrong_token[token_end] = 0;

    // The first two bytes of each seed are the parameters of the target.
    vec![
        [&[0, 0], &handshake[..]].concat(),
        [&[5, 77], &handshake[..], &all_frames().concat()[..200]].concat(),
        [&[5, 255], &hello_frame[..]].concat(),
        [&[2, 1], &wrong_token[..]].concat(),
        [&[0, 0], &MAGIC[..], &message::to_frame(&ToOrigin::Bye)].concat(),
        [
            &[3, 3],
            &MAGIC[..],
            &message::to_frame(&ToOrigin::Note {
                text: &"long ".repeat(300),
            }),
        ]
        .concat(),
        b"\x00\x00GET / HTTP/1.1\r\n\r\n".to_vec(),
    ]
}

/// The first four bytes of each seed are the parameters that the target `console` describes.
fn console() -> Vec<Vec<u8>> {
    let session = frames_to_origin().concat();
    let panic_text =
        "thread 'main' panicked at src/lib.rs:1:2:\nwhy\nstack backtrace:\n  0: f\n  1: g\n";

    let mut seeds = vec![
        [
            b"\x03\x40\xff\x05Welcome to host\n",
            &MAGIC[..],
            &session,
            b"last words\n",
        ]
        .concat(),
        [b"\x02\x01\xff\x03", panic_text.as_bytes(), MAGIC, &session].concat(),
    ];

    for text in [
        "\u{20ac}x",
        "\n",
        "a long line\r\nand one\n",
        "\u{20ac}\u{1f980}\n\n",
    ] {
        seeds.push([b"\x0b\x06\xff\x02", text.repeat(20).as_bytes()].concat());
    }
    seeds.push(
        b"\x07\x00\x30\x01\xe2\x82\xe2\xf0\x9f\xa6\xc3\x80\xff\xe2\x82\xe2\xf0\x9f\xa6\xc3\x80\xff"
            .to_vec(),
    );
    seeds
}

/// Returns Erlang terms as this crate encodes them, and as older OTP releases and the `compressed`
/// option encode them.
#[cfg(erlang)]
fn terms() -> Vec<Vec<u8>> {
    use super::terms::{SampleEnum, SampleRecord, UntaggedSample};
    use peer_node::term::{Atom, Charlist, Term};

    let names = (
        "Ann".to_owned(),
        Some(Atom::new("nil")),
        Charlist::new("é日"),
    );
    let more = [
        ("list".to_owned(), UntaggedSample::List(vec![0.5])),
        ("text".to_owned(), UntaggedSample::Text("abc".to_owned())),
    ]
    .into();
    let result = Some(Err(Term::Integer(5)));
    let value = SampleRecord {
        names,
        bytes: vec![1, 2],
        kind: Some(SampleEnum::One(Some(None))),
        result,
        more,
    };
    let other = SampleRecord {
        kind: Some(SampleEnum::Two(0.5, 'a')),
        result: Some(Ok(())),
        ..SampleRecord::default()
    };
    let table = [("key".to_owned(), vec![None, Some(0.5)])].into();
    let payload: SamplePayload = (
        "some text".to_owned(),
        vec![0, 300, u64::MAX],
        -2,
        table,
        Err('é'),
    );

    let written = [
        Term::new(&value),
        Term::new(&vec![other]),
        Term::new(&payload),
    ];
    let mut seeds: Vec<_> = written
        .map(|term| term.expect("it is a term").to_binary())
        .into();

    let others: [&[u8]; 12] = [
        b"\x83\x6b\x00\x03abc",
        b"\x83\x64\x00\x02\xe9a",
        b"\x83\x63-1.50000000000000000000e+00\0\0\0\0\0",
        b"\x83\x4d\x00\x00\x00\x02\x03\x01\xa0",
        b"\x83\x6c\x00\x00\x00\x01\x61\x01\x61\x02",
        b"\x83\x58\x77\x03a@b\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00\x03",
        b"\x83\x67\x64\x00\x03a@b\x00\x00\x00\x01\x00\x00\x00\x02\x03",
        b"\x83\x5a\x00\x02\x77\x03a@b\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00\x03",
        b"\x83\x78\x77\x03a@b\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02",
        b"\x83\x71\x77\x05lists\x77\x03map\x61\x02",
        b"\x83\x6e\x09\x01\x01\x02\x03\x04\x05\x06\x07\x08\x09",
        // `term_to_binary(lists:duplicate(100, 97), [compressed])`.
        b"\x83\x50\x00\x00\x00\x67\x78\x9c\xcb\x66\x48\x49\xa4\x03\x00\x00\xcc\xcb\x26\xb4",
    ];
    seeds.extend(others.map(<[u8]>::to_vec));
    seeds
}
