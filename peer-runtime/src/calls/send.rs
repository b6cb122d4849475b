//! Sends calls, messages and input to a peer. Each function validates the operation, and then
//! writes one frame.

use std::sync::Arc;
use std::time::Instant;

use peer_base::util::buffers;
use peer_node::api::codec::{self, CodecError, Encoding};
use peer_node::api::mailbox::{Destination, MailboxMessage, Recipient};
use peer_node::api::value::{self, ValueError, message_pack};
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::wire::frame;
use peer_node::protocol::wire::message::{self, FunctionRef, ToPeer};
use peer_report::facts::timeline::ActivityKind;
use serde::Serialize;

use super::callee::{self, CallKind, Callee};
use super::{changed_values, discard, request_trace};
use crate::options::Input;
use crate::options::peer_kind::{Dialect, PeerKind};
use crate::os;
use crate::state::erlang_peer::ErlangPeer;
use crate::state::incarnation::Incarnation;

const INITIAL_FRAME_CAPACITY: usize = 128;

/// A call that is ready to be sent.
pub(crate) struct EncodedCall {
    /// The sequence number, which the node repeats in its answer.
    pub(super) seq: u64,
    pub(super) frame: Vec<u8>,
}

/// A function that appends the encoded arguments of a call to a buffer.
pub(crate) type EncodeArguments<'a> = dyn Fn(&mut Vec<u8>) -> Result<(), CodecError> + 'a;

/// Arguments that are encoded once for several calls. Each of those fails if the encoding has.
#[derive(Clone)]
pub(crate) struct SharedArguments(Result<Arc<Vec<u8>>, ValueError>);

impl SharedArguments {
    pub(crate) fn new(encode: impl FnOnce(&mut Vec<u8>) -> Result<(), ValueError>) -> Self {
        let mut bytes = Vec::new();
        Self(encode(&mut bytes).map(|()| Arc::new(bytes)))
    }

    pub(crate) fn of(arguments: &impl Serialize) -> Self {
        Self::new(|out| value::append(arguments, out))
    }

    pub(super) fn append_to(&self, out: &mut Vec<u8>) -> Result<(), CodecError> {
        let bytes = self.0.as_ref().map_err(ValueError::clone)?;
        buffers::extend(out, bytes);
        Ok(())
    }
}

/// Encodes a call for a node that runs the same build as the origin.
pub(crate) fn encode_typed_call(
    peer: &Incarnation,
    callee: &Callee,
    encode: &EncodeArguments<'_>,
) -> Result<EncodedCall, Error> {
    let operation = || format!("call to `{}`", callee.name);
    check_is_node(peer, operation)?;

    let seq = peer.link.calls.allocate_seq();
    let header = callee.header(peer, seq, CallKind::Call, &operation)?;
    let frame = encode_frame(peer, &header, encode, &operation)?;
    Ok(EncodedCall { seq, frame })
}

/// Encodes a call to a function that the node looks up by module and name. `encoding` comes from
/// [`named_call_encoding`], so it is `Term`, `Value` or `MessagePack`.
pub(crate) fn encode_named_call<A: Serialize>(
    peer: &Incarnation,
    function: FunctionRef<'_>,
    encoding: Encoding,
    args: &A,
) -> Result<EncodedCall, Error> {
    let function_name = function.to_string();
    let operation = || format!("call to `{function_name}`");
    check_is_node(peer, operation)?;
    check_erlang_names(peer, &function, &operation)?;

    let seq = peer.link.calls.allocate_seq();
    let encode = |out: &mut Vec<u8>| match encoding {
        Encoding::Term => peer.erlang.append_arguments(args, out),
        Encoding::Value => Ok(value::append(args, out)?),
        _ => codec::to_message_pack(args, out),
    };
    // `Apply` tells the node that the arguments have this library's own encoding.
    let header = match encoding {
        Encoding::Value => ToPeer::Apply { seq, function },
        _ => ToPeer::Call { seq, function },
    };
    let frame = encode_frame(peer, &header, &encode, &operation)?;
    Ok(EncodedCall { seq, frame })
}

/// Calls a function of an Erlang node by module and name, without a reply.
#[cfg(erlang)]
pub(crate) fn cast_named<A: Serialize>(
    peer: &Incarnation,
    function: FunctionRef<'_>,
    args: &A,
) -> Result<(), Error> {
    let function_name = function.to_string();
    let operation = || format!("cast to `{function_name}`");
    check_is_node(peer, operation)?;
    check_erlang_names(peer, &function, &operation)?;

    let encode = |out: &mut Vec<u8>| peer.erlang.append_arguments(args, out);
    let frame = encode_frame(peer, &ToPeer::Cast { function }, &encode, &operation)?;
    send_frame(peer, &frame, operation)
}

/// Rejects module and function names that are too long for Erlang, because they would make the
/// Erlang node exit.
fn check_erlang_names(
    peer: &Incarnation,
    function: &FunctionRef<'_>,
    operation: &dyn Fn() -> String,
) -> Result<(), Error> {
    if let FunctionRef::Named { module, name, .. } = function
        && peer.identity.kind == PeerKind::Erlang
        && let Some(problem) = ErlangPeer::name_problem(module, name)
    {
        return Err(peer.error(DetailedKind::BadArg, operation(), problem));
    }
    Ok(())
}

/// Returns the encoding of arguments and results for calls by module and function name, as in
/// `Peer::apply`.
pub(crate) fn named_call_encoding(peer: &Incarnation) -> Encoding {
    match peer.identity.kind {
        PeerKind::Erlang => Encoding::Term,
        PeerKind::Node => Encoding::Value,
        // Another executable may have been built with a release that knows only MessagePack.
        PeerKind::Server | PeerKind::Program | PeerKind::Tool => match peer.link.hello.get() {
            Some(hello) if os::knows_value_encoding(hello.build) => Encoding::Value,
            _ => Encoding::MessagePack,
        },
    }
}

/// Calls a function in a node that runs the same build as the origin, without a reply.
pub(crate) fn cast(
    peer: &Arc<Incarnation>,
    callee: &Callee,
    encode: &EncodeArguments<'_>,
) -> Result<(), Error> {
    let operation = || format!("cast to `{}`", callee.name);
    check_is_node(peer, operation)?;

    let seq = peer.link.calls.allocate_seq();
    let header = callee.header(peer, seq, CallKind::Cast, &operation)?;
    let frame = encode_frame(peer, &header, encode, &operation)?;
    peer.check_running(operation)?;
    callee::check_has_code(peer, &callee.name, operation)?;
    discard::count_call();
    request_trace::record_sent();

    if callee.name.closure.is_some() {
        let mut running = peer.link.cast_closures.lock();
        running.insert(seq, callee.name.clone());
    }
    if peer.owner.send_object_drops() {
        let receiver = Arc::clone(peer);
        peer.owner.after_object_drops(Box::new(move || {
            // The send fails if the node has gone down meanwhile, which has a verdict of its own.
            receiver.link.outbox.send(&frame);
        }));
    } else {
        send_frame(peer, &frame, operation)?;
    }

    peer.activities.add(
        ActivityKind::Cast,
        callee.name.display_name(),
        Instant::now(),
    );
    Ok(())
}

/// Encodes `message`, and sends it through the peer to the mailbox `to`.
pub(crate) fn message<M: Serialize>(
    peer: &Incarnation,
    to: Recipient,
    message: &M,
    sent_at: &str,
) -> Result<(), Error> {
    let Destination { target: to, build } = to.0;
    let operation = format!("message to mailbox `{}`", to.name());
    // The build id is unknown until the node's hello has arrived. The id 0 counts as an old build.
    let peer_build = peer.link.hello.get().map_or(0, |hello| hello.build);

    let encoded = if peer.identity.kind == PeerKind::Erlang {
        peer.erlang.encode_message(to, message)
    } else {
        // The mailbox of an address may be in another process, to which the peer forwards the
        // message. The builds of both must know the encoding.
        let recipient_build = build.unwrap_or(peer_build);
        let encoding = Encoding::for_message(recipient_build, peer_build);
        if encoding == Encoding::MessagePack
            && peer.link.hello.get().is_some()
            && let Some(change) = message_pack::change_on_writing(message)
        {
            changed_values::warn(peer, &format!("the {operation} at {sent_at}"), &change);
        }
        MailboxMessage::new(to, encoding, message)
    };
    let mut mailbox_message = encoded.map_err(|problem| {
        peer.error(
            DetailedKind::Codec,
            operation,
            format!("cannot encode the message: {problem}"),
        )
    })?;

    mailbox_message.sent_at = Some(sent_at.to_owned());
    encoded_message(peer, &mailbox_message)
}

/// Sends a message that is already encoded.
pub(crate) fn encoded_message(peer: &Incarnation, message: &MailboxMessage) -> Result<(), Error> {
    let operation = || format!("message to mailbox `{}`", message.to.name());
    check_is_node(peer, operation)?;

    let header = ToPeer::for_message(message, peer.link.is_same_build());
    let frame = frame_with_payload(peer, &header, &message.payload, operation)?;
    send_frame(peer, &frame, operation)
}

/// Writes to the peer's standard input. A Rust node receives the bytes in a protocol frame. A peer
/// that is not a node receives the raw bytes.
pub(crate) fn write_input(peer: &Incarnation, bytes: &[u8]) -> Result<(), Error> {
    check_accepts_input(peer)?;

    let operation = || "input".to_owned();
    match peer.identity.kind.dialect() {
        Some(Dialect::Rust) => {
            let frame = frame_with_payload(peer, &ToPeer::Input, bytes, operation)?;
            send_frame(peer, &frame, operation)
        }
        Some(Dialect::Erlang) => {
            peer.check_running(operation)?;
            peer.erlang.write_input(bytes);
            Ok(())
        }
        None => send_frame(peer, bytes, operation),
    }
}

pub(crate) fn close_input(peer: &Incarnation) -> Result<(), Error> {
    check_accepts_input(peer)?;

    let operation = || "end of input".to_owned();
    match peer.identity.kind.dialect() {
        Some(Dialect::Rust) => send_frame(peer, &message::to_frame(&ToPeer::EndOfInput), operation),
        Some(Dialect::Erlang) => {
            peer.check_running(operation)?;
            peer.erlang.end_input();
            Ok(())
        }
        None => {
            peer.check_running(operation)?;
            // For a program, the outbox writes directly to its standard input.
            peer.link.outbox.finish();
            Ok(())
        }
    }
}

fn check_is_node(peer: &Incarnation, operation: impl FnOnce() -> String) -> Result<(), Error> {
    if peer.identity.is_node() {
        return Ok(());
    }

    let problem = "a peer that was started with `program` has no functions and no mailboxes";
    Err(peer.error(DetailedKind::Undef, operation(), problem).hint(
        "talk to the program through its own client library; if the program uses `peer-node`, \
         start it with `exec` to make it a node",
    ))
}

fn check_accepts_input(peer: &Incarnation) -> Result<(), Error> {
    if peer.identity.options.given.input == Input::Fed {
        return Ok(());
    }
    let error = peer.error(
        DetailedKind::BadOption,
        "input",
        "the peer was started with an empty standard input",
    );
    Err(error.hint("start it with `input: Input::Fed`"))
}

fn encode_frame(
    peer: &Incarnation,
    header: &ToPeer<'_>,
    encode: &EncodeArguments<'_>,
    operation: &dyn Fn() -> String,
) -> Result<Vec<u8>, Error> {
    let mut frame = Vec::with_capacity(INITIAL_FRAME_CAPACITY);
    // The closure of `frame::append` cannot return an error, so it leaves its result here.
    let mut encode_result = Ok(());
    let size_check = frame::append(&mut frame, peer.link.frame_limit, |out| {
        message::append_header(header, out);
        encode_result = encode(out);
    });

    encode_result.map_err(|problem| {
        peer.error(
            DetailedKind::Codec,
            operation(),
            format!("cannot encode the arguments: {problem}"),
        )
    })?;
    size_check.map_err(|length| too_large_error(peer, length, operation()))?;
    Ok(frame)
}

fn frame_with_payload(
    peer: &Incarnation,
    header: &ToPeer<'_>,
    payload: &[u8],
    operation: impl Fn() -> String,
) -> Result<Vec<u8>, Error> {
    let mut frame = Vec::new();
    message::append(&mut frame, peer.link.frame_limit, header, payload)
        .map_err(|length| too_large_error(peer, length, operation()))?;
    Ok(frame)
}

fn too_large_error(peer: &Incarnation, length: usize, operation: String) -> Error {
    let problem = format!(
        "the message has {length} bytes, and the limit is {}: raise the option `frame_limit`",
        peer.link.frame_limit
    );
    peer.error(DetailedKind::TooLarge, operation, problem)
}

fn send_frame(
    peer: &Incarnation,
    frame: &[u8],
    operation: impl Fn() -> String,
) -> Result<(), Error> {
    peer.check_running(&operation)?;
    request_trace::record_sent();
    let is_sent = peer.link.outbox.send(frame);
    if is_sent {
        return Ok(());
    }

    let problem = if peer.identity.is_node() {
        "the control connection is closed"
    } else {
        "its standard input is closed"
    };
    Err(peer.error(DetailedKind::NoConnection(None), operation(), problem))
}
