//! The wire protocol of OTP's `peer` module. It lets an Erlang node be the other end of a control
//! connection.
//!
//! Messages are translated to and from that protocol where they leave and enter this process. So
//! all other code handles only this crate's messages. Messages that have no Erlang equivalent are
//! dropped.
//!
//! Each of OTP's messages is a tuple that begins with an atom, its tag:
//!
//! | to a peer | to an origin |
//! |---|---|
//! | `{call, Seq, Module, Function, Arguments}` | `{reply, Seq, Class, Result}` |
//! | `{cast, Module, Function, Arguments}` | `{started, Node}` |
//! | `{message, To, Content}` | `{message, To, Content}` |
//! | `{io_reply, From, ReplyAs, Reply}` | `{io_request, From, ReplyAs, Request}` |
//!
//! The class of a reply is `ok`, or that of an exception. The last elements of a tuple are the
//! payload of this crate's message, and are copied without being decoded.
//!
//! The arguments of an incoming call remain an Erlang term until the function has been looked up,
//! because only the function's signature says which Rust types they have.
//!
//! The `write_*` functions produce OTP's terms, and the `read_*` functions consume them.
//! `Reader::skip` returns the bytes of the element that it passes over. The text of a
//! `DecodeError::Other` says what the term should have been.

use peer_base::util::buffers;

use crate::api::codec::Encoding;
use crate::api::mailbox::MessageTarget;
use crate::protocol::wire::dialect::DialectEncoder;
use crate::protocol::wire::frame;
use crate::protocol::wire::message::{self, CallRefusal, FunctionRef, ToOrigin, ToPeer};
use crate::term::reader::{DecodeError, Reader, Token};
use crate::term::{self, Atom, Term, tag, writer};

mod stream;

pub use stream::{OtpDecoder, OtpFraming};

/// The type name that error messages show for a message from an Erlang node.
const TERM_TYPE_NAME: &str = "Erlang term";

const INITIAL_BUFFER_BYTES: usize = 128;

/// Translates outgoing frames into the terms of OTP's `peer` module.
#[derive(Clone, Copy, Debug)]
pub struct OtpEncoder {
    pub framing: OtpFraming,
    /// Appends the term for a message. Appends nothing if the message has no Erlang equivalent.
    pub translate: fn(&[u8], &mut Vec<u8>),
}

impl DialectEncoder for OtpEncoder {
    fn is_half_duplex(&self) -> bool {
        // This is the framing for sockets, which OTP does not read while its own write blocks.
        self.framing == OtpFraming::LengthPrefixed
    }

    fn encode(&self, mut frames: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(INITIAL_BUFFER_BYTES);
        let mut term = Vec::with_capacity(INITIAL_BUFFER_BYTES);

        while let Some((frame, rest)) = frame::split(frames) {
            frames = rest;
            term.clear();
            term.push(tag::VERSION);
            (self.translate)(frame, &mut term);

            let has_erlang_equivalent = term != [tag::VERSION];
            if has_erlang_equivalent {
                self.framing.append(&term, &mut out);
            }
        }

        buffers::recycle(term);
        out
    }
}

// Messages from an origin to its peer.

/// Appends the term for a message from an origin to its peer. Appends nothing if the message has no
/// Erlang equivalent.
pub fn write_to_peer(frame: &[u8], out: &mut Vec<u8>) {
    // Decoding cannot fail, because this process encoded the frame itself.
    let Ok((message, payload)) = message::decode::<ToPeer<'_>>(frame) else {
        return;
    };

    match message {
        ToPeer::Call { seq, function } => {
            begin_tagged_tuple(out, 5, "call");
            writer::integer(out, seq.into());
            write_function_and_arguments(&function, payload, out);
        }
        ToPeer::Cast { function } => {
            begin_tagged_tuple(out, 4, "cast");
            write_function_and_arguments(&function, payload, out);
        }
        ToPeer::Message { to, .. } => write_message(&to, payload, out),
        ToPeer::IoReply => {
            begin_tagged_tuple(out, 4, "io_reply");
            buffers::extend(out, payload);
        }
        ToPeer::Halt => write_cast("erlang", "halt", out),
        ToPeer::Shutdown => write_cast("init", "stop", out),
        _ => {}
    }
}

/// Appends the beginning of a tuple whose first element is the atom `tag`. `size` includes the tag.
fn begin_tagged_tuple(out: &mut Vec<u8>, size: usize, tag: &str) {
    writer::tuple(out, size);
    writer::atom(out, tag);
}

/// Appends a cast to a function without arguments.
fn write_cast(module: &str, function: &str, out: &mut Vec<u8>) {
    begin_tagged_tuple(out, 4, "cast");
    writer::atom(out, module);
    writer::atom(out, function);
    writer::nil(out);
}

/// Appends module, function and the list of arguments.
fn write_function_and_arguments(function: &FunctionRef<'_>, arguments: &[u8], out: &mut Vec<u8>) {
    let [module, name] = function.module_and_name();
    // `term::module` adds the prefix `Elixir.` to the name of an Elixir module.
    writer::atom(out, &term::module_atom_name(module));
    writer::atom(out, name);
    buffers::extend(out, arguments);
}

fn write_message(to: &MessageTarget, content: &[u8], out: &mut Vec<u8>) {
    let to = match to {
        MessageTarget::Name(name) => Term::Atom(Atom::new(name.clone())),
        MessageTarget::Term(to) => to.clone(),
        // An address identifies a Rust mailbox, never an Erlang process, so drop the message.
        MessageTarget::Address { .. } => return,
    };

    begin_tagged_tuple(out, 3, "message");
    to.append(out);
    buffers::extend(out, content);
}

/// Reads the recipient of a message: a name, a pid, or a mailbox address that was passed to Erlang
/// in a call.
fn read_target(to: &[u8]) -> Result<MessageTarget, DecodeError> {
    #[derive(serde::Deserialize)]
    struct Address {
        home: u128,
        table: u64,
        name: String,
    }

    Ok(match Reader::new(to).next()? {
        Token::Atom(name) => MessageTarget::Name(name.into_owned()),
        Token::Map(_) => {
            let Address { home, table, name } =
                term::decode(to).map_err(|_| DecodeError::Other("an address"))?;
            MessageTarget::Address { home, table, name }
        }
        _ => MessageTarget::from_term(Term::decode(to)?),
    })
}

/// Translates a term from an origin into a message to its peer.
pub(crate) fn read_to_peer(term: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
    let mut reader = reader_after_version(term)?;
    let size = reader.tuple()?;
    let tag = reader.atom()?;

    match (&*tag, size) {
        ("call", 5) => {
            let seq = reader.unsigned()?;
            let module = reader.atom()?;
            let name = reader.atom()?;
            let function = FunctionRef::from_erlang(&module, &name);
            message::append_header(&ToPeer::Call { seq, function }, out);
        }
        ("cast", 4) => {
            let module = reader.atom()?;
            let name = reader.atom()?;
            let function = FunctionRef::from_erlang(&module, &name);
            message::append_header(&ToPeer::Cast { function }, out);
        }
        ("message", 3) => {
            let to = read_target(reader.skip()?)?;
            let header = ToPeer::Message {
                to,
                type_name: TERM_TYPE_NAME,
                encoding: Encoding::Term,
            };
            message::append_header(&header, out);
        }
        ("io_reply", 4) => message::append_header(&ToPeer::IoReply, out),
        _ => return Err(DecodeError::Other("a message of OTP's `peer` to a peer")),
    }

    buffers::extend(out, reader.rest());
    Ok(())
}

// Messages from a peer to its origin.

/// Appends the term for a message from a peer to its origin. Appends nothing if the message has no
/// Erlang equivalent.
pub(crate) fn write_to_origin(frame: &[u8], out: &mut Vec<u8>) {
    // Decoding cannot fail, because this process encoded the frame itself.
    let Ok((message, payload)) = message::decode::<ToOrigin<'_>>(frame) else {
        return;
    };

    match message {
        ToOrigin::Started { node } => {
            begin_tagged_tuple(out, 2, "started");
            writer::atom(out, node);
        }
        ToOrigin::Reply { seq } => {
            begin_reply(seq, "ok", out);
            buffers::extend(out, payload);
        }
        ToOrigin::Raised { seq, class } => {
            begin_reply(seq, class, out);
            buffers::extend(out, payload);
        }
        // Encode the refusal as `{Reason, Stack}`, the form that all exceptions have.
        ToOrigin::Refused { seq, text, .. } => {
            begin_reply(seq, "error", out);
            writer::tuple(out, 2);
            writer::binary(out, text.as_bytes());
            writer::nil(out);
        }
        ToOrigin::Message { to, .. } => write_message(&to, payload, out),
        ToOrigin::IoRequest => {
            begin_tagged_tuple(out, 4, "io_request");
            buffers::extend(out, payload);
        }
        _ => {}
    }
}

/// Appends `{reply, Seq, Class, Result}` up to the class. The caller appends the result.
fn begin_reply(seq: u64, class: &str, out: &mut Vec<u8>) {
    begin_tagged_tuple(out, 4, "reply");
    writer::integer(out, seq.into());
    writer::atom(out, class);
}

/// Translates a term from a peer into a message to its origin.
pub fn read_to_origin(term: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
    let mut reader = reader_after_version(term)?;
    let size = reader.tuple()?;
    let tag = reader.atom()?;

    match (&*tag, size) {
        ("started", 2) => {
            let node = reader.atom()?;
            message::append_header(&ToOrigin::Started { node: &node }, out);
        }
        ("reply", 4) => {
            let seq = reader.unsigned()?;
            let class = reader.atom()?;
            let header = match &*class {
                "ok" => ToOrigin::Reply { seq },
                class => ToOrigin::Raised { seq, class },
            };
            message::append_header(&header, out);
        }
        ("message", 3) => {
            let to = read_target(reader.skip()?)?;
            let header = ToOrigin::Message {
                to,
                type_name: TERM_TYPE_NAME,
                encoding: Encoding::Term,
            };
            message::append_header(&header, out);
        }
        ("io_request", 4) => message::append_header(&ToOrigin::IoRequest, out),
        _ => return Err(DecodeError::Other("a message of OTP's `peer` to an origin")),
    }

    buffers::extend(out, reader.rest());
    Ok(())
}

/// Handles a term from a peer that exceeds the frame limit. Appends a small substitute message to
/// `out`, so that only the affected operation fails. `head` is the beginning of the term.
pub fn substitute_oversized(
    head: &[u8],
    length: usize,
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), DecodeError> {
    let mut reader = reader_after_version(head)?;
    let size = reader.tuple()?;
    let tag = reader.atom()?;
    let text = &format!(
        "the {tag} has {length} bytes, and the limit is {limit}: raise the option `frame_limit`"
    );

    match (&*tag, size) {
        ("reply", 4) => {
            let header = ToOrigin::Refused {
                seq: reader.unsigned()?,
                refusal: CallRefusal::TooLarge,
                text,
            };
            message::append_header(&header, out);
        }
        ("message", 3) => {
            let text = format!("dropped: {text}");
            message::append_header(&ToOrigin::Lost { text: &text }, out);
        }
        // The sender of an I/O request waits for an answer, so replace the request instead of
        // dropping it.
        ("io_request", 4) => {
            message::append_header(&ToOrigin::IoRequest, out);
            let from = reader.skip()?;
            let reply_as = reader.skip()?;
            out.extend_from_slice(from);
            out.extend_from_slice(reply_as);

            begin_tagged_tuple(out, 2, "put_chars");
            writer::binary(out, format!("[peer] dropped: {text}\n").as_bytes());
        }
        _ => return Err(DecodeError::Other("a message of OTP's `peer` to an origin")),
    }
    Ok(())
}

/// Checks the version byte, and returns a reader for the rest of the term. The parts of the term
/// are validated as they are read.
fn reader_after_version(term: &[u8]) -> Result<Reader<'_>, DecodeError> {
    let term = term
        .strip_prefix(&[tag::VERSION])
        .ok_or(DecodeError::Other("of a known version"))?;
    Ok(Reader::new(term))
}
