//! This process as a node: its boot specification, its connection, and what it sends to its origin.

use std::ffi::OsString;
use std::sync::OnceLock;

use peer_base::os;
use peer_base::text::truncate;

use super::erlang_origin::ErlangOrigin;
use super::input::StdinFeeder;
use crate::api::mailbox::{MailboxMessage, with_sent_at};
use crate::protocol::link::blocking::ControlWriter;
use crate::protocol::wire::message::{self, BootSpec, NO_PAYLOAD, ToOrigin};

/// An upper bound on the size of the header of a reply or a report, in bytes.
pub(super) const MAX_HEADER_BYTES: usize = 64;

/// What the sender of a message does if the node sends faster than the origin reads.
#[derive(Clone, Copy)]
pub(super) enum Backpressure {
    /// The sender blocks while the send queue is too long.
    Wait,
    /// The sender never waits for another thread, so the send queue grows.
    Ignore,
}

pub(super) struct NodeRuntime {
    pub(super) spec: BootSpec,
    /// The full name, `name@host`.
    pub(super) name: String,
    pub(super) args: Vec<OsString>,
    /// The sending end of the control connection.
    pub(super) out: ControlWriter,
    pub(super) input: StdinFeeder,
    /// Set once the node has reported itself as started.
    pub(super) started: OnceLock<()>,
    /// Set if the origin is an Erlang node.
    pub(super) erlang: Option<ErlangOrigin>,
}

/// The state of this node. It is set when the process becomes a node.
static NODE: OnceLock<NodeRuntime> = OnceLock::new();

/// The state of this node. `None` before `enter` is called, and in a process that is not a node.
pub(super) fn get() -> Option<&'static NodeRuntime> {
    NODE.get()
}

/// Makes this process a node. If it is one already, returns that node.
pub(super) fn install(node: NodeRuntime) -> &'static NodeRuntime {
    NODE.get_or_init(|| node)
}

impl NodeRuntime {
    pub(super) fn has_erlang_origin(&self) -> bool {
        self.erlang.is_some()
    }

    /// Tells the origin that the node has started. Only the first call has an effect.
    pub(super) fn report_started(&self) {
        let is_first_report = self.started.set(()).is_ok();
        if is_first_report {
            self.send(&ToOrigin::Started { node: &self.name }, NO_PAYLOAD);
        }
    }

    pub(super) fn frame_limit(&self) -> usize {
        self.spec.frame_limit as usize
    }

    /// The number of bytes of a payload or a text that fit into a frame beside the header.
    pub(super) fn payload_limit(&self) -> usize {
        self.frame_limit().saturating_sub(MAX_HEADER_BYTES)
    }

    /// Sends a user's message to the origin. A message beyond the frame limit is reported as lost.
    pub(super) fn send_mailbox_message(
        &self,
        message: &MailboxMessage,
        backpressure: Backpressure,
    ) {
        let is_same_build = self.spec.build == os::build_id() && !self.has_erlang_origin();
        let header = ToOrigin::for_message(message, is_same_build);
        let mut append_result = Ok(());
        self.out.enqueue(|queue| {
            append_result = message::append(queue, self.frame_limit(), &header, &message.payload);
        });

        match backpressure {
            // What the sender does next, such as a reply on a socket, must not overtake its message.
            Backpressure::Wait => self.out.flush_and_wait(),
            Backpressure::Ignore => self.out.flush_if_idle(),
        }

        if let Err(length) = append_result {
            let text = format!(
                "dropped a message of {length} bytes for mailbox `{}`: the limit is {}; raise the \
                 option `frame_limit`",
                message.to.name(),
                self.frame_limit()
            );
            self.report_lost(&with_sent_at(&text, message.sent_at.as_deref()));
        }
    }

    /// Tells the origin of an error that no caller receives, so that the test gets a warning. An
    /// Erlang origin, or one of an older release, can only show it on the console.
    pub(super) fn report_lost(&self, text: &str) {
        let text = truncate::prefix(text, self.payload_limit());
        // The builds that know the value encoding also know the message `Lost`.
        let origin_knows_lost = os::knows_value_encoding(self.spec.build);
        if origin_knows_lost {
            self.send(&ToOrigin::Lost { text }, NO_PAYLOAD);
        } else {
            self.print_note(text);
        }
    }

    /// Asks the origin to add a line to this node's console.
    pub(super) fn print_note(&self, text: &str) {
        if let Some(erlang) = &self.erlang {
            erlang.note(&self.out, text);
            self.out.flush_if_idle();
        } else {
            self.send(&ToOrigin::Note { text }, NO_PAYLOAD);
        }
    }

    /// Sends a message that is known to be far below the frame limit. This method never waits for
    /// another thread, because the thread that reads the control connection also calls it.
    pub(super) fn send(&self, message: &ToOrigin<'_>, payload: &[u8]) {
        self.queue(message, payload);
        self.out.flush_if_idle();
    }

    /// Queues a message that is known to be far below the frame limit.
    pub(super) fn queue(&self, message: &ToOrigin<'_>, payload: &[u8]) {
        self.out.enqueue(|queue| {
            // A message beyond the limit is dropped.
            let _ = message::append(queue, self.frame_limit(), message, payload);
        });
    }
}
