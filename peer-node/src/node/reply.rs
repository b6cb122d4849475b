//! Tells the origin how a call or a cast has ended.
//!
//! The origin numbers its calls, and the reply repeats that number, `seq`. A cast is a call without
//! a reply, so its `seq` is `None`. A *refusal* is any answer other than a result or a panic, even
//! if the function has run.

use std::fmt::Display;

use peer_base::text::truncate;

use super::runtime::NodeRuntime;
use crate::api::value;
use crate::diag::panic;
use crate::protocol::link::blocking::QueueLevel;
use crate::protocol::registry::{CallResult, RefusedCall};
use crate::protocol::wire::frame;
use crate::protocol::wire::message::{self, CallRefusal, NO_PAYLOAD, ToOrigin};

const INITIAL_REPLY_CAPACITY: usize = 64;

/// How the origin has asked for a function.
#[derive(Clone)]
pub(super) enum Caller {
    /// It waits for the reply with this number.
    Call(u64),
    /// It wants no reply. An origin of the same build tells the source location of the cast.
    Cast(Option<String>),
}

impl Caller {
    pub(super) fn seq(&self) -> Option<u64> {
        match self {
            Self::Call(seq) => Some(*seq),
            Self::Cast(_) => None,
        }
    }
}

pub(super) enum CallOutcome {
    /// The reply frame, with its length field not filled in yet. For a cast, this is the encoded
    /// result, which is not sent.
    Reply(Vec<u8>),
    Panic(panic::RemotePanic),
    /// The function is async. Its task sends the reply later.
    Spawned,
}

impl CallOutcome {
    /// The outcome of an async function that has ended.
    pub(super) fn of_async(
        result_or_panic: Result<CallResult, panic::RemotePanic>,
    ) -> Result<Self, RefusedCall> {
        match result_or_panic {
            Ok(result) => result.map(Self::Reply),
            Err(panic) => Ok(Self::Panic(panic)),
        }
    }
}

/// Tells the origin that the node cannot run a call or a cast.
pub(super) fn refuse(node: &NodeRuntime, seq: Option<u64>, reason: &str) {
    let Some(seq) = seq else {
        node.report_lost(&format!("cannot run a cast: {reason}"));
        return;
    };

    let message = ToOrigin::Refused {
        seq,
        refusal: CallRefusal::NotRun,
        text: reason,
    };
    node.send(&message, NO_PAYLOAD);
}

/// Returns the buffer to which a function's result is appended. For a call, it begins with the
/// header of the reply.
pub(super) fn begin(seq: Option<u64>) -> Vec<u8> {
    let mut reply = Vec::with_capacity(INITIAL_REPLY_CAPACITY);
    if let Some(seq) = seq {
        frame::begin(&mut reply);
        message::append_header(&ToOrigin::Reply { seq }, &mut reply);
    }
    reply
}

/// Queues the message that tells the origin the outcome of its call to the function `name`.
pub(super) fn queue(
    node: &NodeRuntime,
    caller: &Caller,
    name: &dyn Display,
    outcome: Result<CallOutcome, RefusedCall>,
) -> QueueLevel {
    let seq = match caller {
        Caller::Call(seq) => *seq,
        Caller::Cast(cast_at) => {
            report_if_cast_failed(node, name, cast_at.as_deref(), outcome);
            return QueueLevel::HasRoom;
        }
    };

    match outcome {
        Ok(CallOutcome::Reply(frame)) => queue_result(node, seq, frame),
        Ok(CallOutcome::Panic(panic)) => queue_panic(node, seq, panic),
        Ok(CallOutcome::Spawned) => QueueLevel::HasRoom,
        Err(RefusedCall { refusal, text }) => queue_refusal(node, seq, refusal, &text),
    }
}

/// Tells the origin if a cast was refused or has returned an `Err`. No caller would see that.
fn report_if_cast_failed(
    node: &NodeRuntime,
    name: &dyn Display,
    cast_at: Option<&str>,
    outcome: Result<CallOutcome, RefusedCall>,
) {
    // The location comes first, because the origin cuts a long error. A closure has it in its name.
    let cast = || {
        let cast = format!("cast to `{name}`");
        match cast_at {
            Some(location) if !cast.contains(location) => format!("at {location}, {cast}"),
            _ => cast,
        }
    };
    match outcome {
        Ok(CallOutcome::Reply(result)) if value::is_err(&result) => {
            let error = value::describe(&result);
            node.report_lost(&format!("{}: it returned {error}", cast()));
        }
        // The panic has been printed, and the origin reads it on the console.
        Ok(CallOutcome::Panic(panic)) => {
            if let Some(hint) = panic::runtime_hint(&panic) {
                node.print_note(&format!("{}: {hint}", cast()));
            }
        }
        Ok(CallOutcome::Reply(_) | CallOutcome::Spawned) => {}
        Err(RefusedCall { text, .. }) => node.report_lost(&format!("{}: {text}", cast())),
    }
}

/// Completes and queues the reply `frame`, or a refusal if the frame is too long.
fn queue_result(node: &NodeRuntime, seq: u64, mut frame: Vec<u8>) -> QueueLevel {
    let limit = node.frame_limit();
    if let Err(length) = frame::finish(&mut frame, limit) {
        let text = format!(
            "the function's result has {length} bytes, and the limit is {limit}: raise the option \
             `frame_limit`"
        );
        return queue_refusal(node, seq, CallRefusal::TooLarge, &text);
    }

    node.out.enqueue(|queue| {
        if queue.is_empty() && frame.len() > queue.capacity() {
            // A large frame becomes the queue's new buffer, which avoids copying the frame.
            *queue = frame;
        } else {
            queue.extend_from_slice(&frame);
        }
    })
}

fn queue_panic(node: &NodeRuntime, seq: u64, panic: panic::RemotePanic) -> QueueLevel {
    let reply = ToOrigin::Panic { seq, panic };
    node.out.enqueue(|queue| {
        let appended = message::append(queue, node.frame_limit(), &reply, NO_PAYLOAD);
        if appended.is_err() {
            // A panic message that exceeds the frame limit cannot be sent. Send `Refused` instead,
            // so that the origin still gets an answer.
            let refused = ToOrigin::Refused {
                seq,
                refusal: CallRefusal::TooLarge,
                text: "the function panicked with a message that exceeds the limit on the size of \
                       messages (the option `frame_limit`)",
            };
            queue.extend_from_slice(&message::to_frame(&refused));
        }
    })
}

fn queue_refusal(node: &NodeRuntime, seq: u64, refusal: CallRefusal, text: &str) -> QueueLevel {
    let text = truncate::prefix(text, node.payload_limit());
    let frame = message::to_frame(&ToOrigin::Refused { seq, refusal, text });
    node.out.enqueue(|queue| queue.extend_from_slice(&frame))
}
