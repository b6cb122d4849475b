//! The wire protocol of OTP's `peer` module. It lets an Erlang node be the other end of a control
//! connection.
//!
//! Messages are translated to and from that protocol where they leave and enter this process. So
//! all other code handles only this crate's messages. Messages that have no Erlang equivalent are
//! dropped.
//!
//! The arguments of an incoming call remain an Erlang term until the function has been looked up,
//! because only the function's signature says which Rust types they have.

use peer_base::util::buffers;

use crate::api::codec::Encoding;
use crate::api::mailbox::Target;
use crate::protocol::wire::dialect::Encode;
use crate::protocol::wire::frame;
use crate::protocol::wire::message::{self, Function, Refusal, ToOrigin, ToPeer};
use crate::term::reader::{Problem, Reader, Token};
use crate::term::{self, Atom, Term, tag, writer};

mod stream;

pub use stream::{Decoder, Framing};

/// Translates outgoing frames into the terms of OTP's `peer` module.
#[derive(Clone, Copy, Debug)]
pub struct Encoder {
    pub framing: Framing,
    /// Appends the term for a message. Appends nothing if the message has no Erlang equivalent.
    pub translate: fn(&[u8], &mut Vec<u8>),
}

impl Encode for Encoder {
    fn is_half_duplex(&self) -> bool {
        self.framing == Framing::Length
    }

    fn encode(&self, mut frames: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(128);
        let mut term = Vec::with_capacity(128);
        while let Some((frame, rest)) = frame::split(frames) {
            frames = rest;
            term.clear();
            term.push(tag::VERSION);
            (self.translate)(frame, &mut term);
            if term.len() > 1 {
                self.framing.append(&term, &mut out);
            }
        }
        buffers::recycle(term);
        out
    }
}

// Messages from an origin to its peer.

/// Appends the term for a message from an origin to its peer.
pub fn write_to_peer(frame: &[u8], out: &mut Vec<u8>) {
    // Decoding cannot fail, because this process encoded the frame itself.
    let Ok((message, payload)) = message::decode::<ToPeer<'_>>(frame) else {
        return;
    };
    match message {
        ToPeer::Call { seq, function } => {
            begin(out, 5, "call");
            writer::integer(out, seq.into());
            apply(&function, payload, out);
        }
        ToPeer::Cast { function } => {
            begin(out, 4, "cast");
            apply(&function, payload, out);
        }
        ToPeer::Message { to, .. } => write_message(&to, payload, out),
        ToPeer::IoReply => {
            begin(out, 4, "io_reply");
            buffers::extend(out, payload);
        }
        ToPeer::Halt => cast("erlang", "halt", out),
        ToPeer::Shutdown => cast("init", "stop", out),
        _ => {}
    }
}

fn begin(out: &mut Vec<u8>, items: usize, name: &str) {
    writer::tuple(out, items);
    writer::atom(out, name);
}

fn cast(module: &str, function: &str, out: &mut Vec<u8>) {
    begin(out, 4, "cast");
    writer::atom(out, module);
    writer::atom(out, function);
    writer::nil(out);
}

/// Appends module, function and the list of arguments.
fn apply(function: &Function<'_>, arguments: &[u8], out: &mut Vec<u8>) {
    let (module, name) = match function {
        Function::Named { module, name, .. } => (*module, *name),
        Function::Typed(name) => ("", *name),
    };
    writer::atom(out, &term::module(module));
    writer::atom(out, name);
    buffers::extend(out, arguments);
}

fn write_message(to: &Target, content: &[u8], out: &mut Vec<u8>) {
    let to = match to {
        Target::Name(name) => Term::Atom(Atom::new(name.clone())),
        Target::Term(to) => to.clone(),
        // An address identifies a Rust mailbox, never an Erlang process, so drop the message.
        Target::Address { .. } => return,
    };
    begin(out, 3, "message");
    to.append(out);
    buffers::extend(out, content);
}

/// Reads the recipient of a message: a name, a pid, or a mailbox address that was passed to Erlang
/// in a call.
fn read_target(to: &[u8]) -> Result<Target, Problem> {
    #[derive(serde::Deserialize)]
    struct Address {
        home: u128,
        table: u64,
        name: String,
    }
    Ok(match Reader::new(to).next()? {
        Token::Atom(name) => Target::Name(name.into_owned()),
        Token::Map(_) => {
            let Address { home, table, name } =
                term::decode(to).map_err(|_| Problem::Other("an address"))?;
            Target::Address { home, table, name }
        }
        _ => Target::of(Term::decode(to)?),
    })
}

/// Translates a term from an origin into a message to its peer.
pub(crate) fn read_to_peer(term: &[u8], out: &mut Vec<u8>) -> Result<(), Problem> {
    let mut reader = begun(term)?;
    let (items, name) = (reader.tuple()?, reader.atom()?);
    match (&*name, items) {
        ("call", 5) => {
            let seq = reader.unsigned()?;
            let (module, name) = (reader.atom()?, reader.atom()?);
            let function = Function::Named {
                module: &module,
                name: &name,
                signature: "",
            };
            message::header(&ToPeer::Call { seq, function }, out);
        }
        ("cast", 4) => {
            let (module, name) = (reader.atom()?, reader.atom()?);
            let function = Function::Named {
                module: &module,
                name: &name,
                signature: "",
            };
            message::header(&ToPeer::Cast { function }, out);
        }
        ("message", 3) => {
            let to = read_target(reader.skip()?)?;
            message::header(
                &ToPeer::Message {
                    to,
                    type_name: TERM,
                    encoding: Encoding::Term,
                },
                out,
            );
        }
        ("io_reply", 4) => message::header(&ToPeer::IoReply, out),
        _ => return Err(Problem::Other("a message of OTP's `peer` to a peer")),
    }
    buffers::extend(out, reader.rest());
    Ok(())
}

// Messages from a peer to its origin.

/// Appends the term for a message from a peer to its origin.
pub(crate) fn write_to_origin(frame: &[u8], out: &mut Vec<u8>) {
    // Decoding cannot fail, because this process encoded the frame itself.
    let Ok((message, payload)) = message::decode::<ToOrigin<'_>>(frame) else {
        return;
    };
    match message {
        ToOrigin::Started { node } => {
            begin(out, 2, "started");
            writer::atom(out, node);
        }
        ToOrigin::Reply { seq } => {
            reply(seq, "ok", out);
            buffers::extend(out, payload);
        }
        ToOrigin::Raised { seq, class } => {
            reply(seq, class, out);
            buffers::extend(out, payload);
        }
        // Encode the refusal as `{Reason, Stack}`, the form that all exceptions have.
        ToOrigin::Refused { seq, text, .. } => {
            reply(seq, "error", out);
            writer::tuple(out, 2);
            writer::binary(out, text.as_bytes());
            writer::nil(out);
        }
        ToOrigin::Message { to, .. } => write_message(&to, payload, out),
        ToOrigin::IoRequest => {
            begin(out, 4, "io_request");
            buffers::extend(out, payload);
        }
        _ => {}
    }
}

fn reply(seq: u64, class: &str, out: &mut Vec<u8>) {
    begin(out, 4, "reply");
    writer::integer(out, seq.into());
    writer::atom(out, class);
}

/// Translates a term from a peer into a message to its origin.
pub fn read_to_origin(term: &[u8], out: &mut Vec<u8>) -> Result<(), Problem> {
    let mut reader = begun(term)?;
    let (items, name) = (reader.tuple()?, reader.atom()?);
    match (&*name, items) {
        ("started", 2) => message::header(
            &ToOrigin::Started {
                node: &reader.atom()?,
            },
            out,
        ),
        ("reply", 4) => {
            let (seq, class) = (reader.unsigned()?, reader.atom()?);
            match &*class {
                "ok" => message::header(&ToOrigin::Reply { seq }, out),
                class => message::header(&ToOrigin::Raised { seq, class }, out),
            }
        }
        ("message", 3) => {
            let to = read_target(reader.skip()?)?;
            message::header(
                &ToOrigin::Message {
                    to,
                    type_name: TERM,
                    encoding: Encoding::Term,
                },
                out,
            );
        }
        ("io_request", 4) => message::header(&ToOrigin::IoRequest, out),
        _ => return Err(Problem::Other("a message of OTP's `peer` to an origin")),
    }
    buffers::extend(out, reader.rest());
    Ok(())
}

/// Handles a term from a peer that exceeds the frame limit. Appends a small substitute message to
/// `out`, so that only the affected operation fails.
pub fn too_large(
    head: &[u8],
    length: usize,
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), Problem> {
    let mut reader = begun(head)?;
    let (items, name) = (reader.tuple()?, reader.atom()?);
    let text = &format!(
        "the {name} has {length} bytes, and the limit is {limit}: raise the option `frame_limit`"
    );
    match (&*name, items) {
        ("reply", 4) => {
            message::header(
                &ToOrigin::Refused {
                    seq: reader.unsigned()?,
                    refusal: Refusal::TooLarge,
                    text,
                },
                out,
            );
        }
        ("message", 3) => message::header(
            &ToOrigin::Lost {
                text: &format!("dropped: {text}"),
            },
            out,
        ),
        // The sender of an I/O request waits for an answer, so replace the request instead of
        // dropping it.
        ("io_request", 4) => {
            message::header(&ToOrigin::IoRequest, out);
            out.extend([reader.skip()?, reader.skip()?].concat());
            begin(out, 2, "put_chars");
            writer::binary(out, format!("[peer] dropped: {text}\n").as_bytes());
        }
        _ => return Err(Problem::Other("a message of OTP's `peer` to an origin")),
    }
    Ok(())
}

/// The type name that error messages show for a message from an Erlang node.
const TERM: &str = "Erlang term";

/// Checks the version byte, and returns a reader for the rest of the term. The parts of the term
/// are validated as they are read.
fn begun(term: &[u8]) -> Result<Reader<'_>, Problem> {
    let term = term
        .strip_prefix(&[tag::VERSION])
        .ok_or(Problem::Other("of a known version"))?;
    Ok(Reader::new(term))
}
