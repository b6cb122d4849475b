//! This process as a node: its boot specification, its connection, and what it sends to its origin.

use std::ffi::OsString;
use std::sync::OnceLock;

use peer_base::os;
use peer_base::text::truncate;

use super::erlang_origin::ErlangOrigin;
use super::input::StdinFeeder;
use crate::api::mailbox::MailboxMessage;
use crate::protocol::link::blocking::ControlWriter;
use crate::protocol::wire::message::{self, BootSpec, ToOrigin};

/// An upper bound on the size of the header of a reply or a report, in bytes.
pub(super) const MAX_HEADER_BYTES: usize = 64;

pub(super) struct NodeRuntime {
    pub(super) spec: BootSpec,
    pub(super) name: String,
    pub(super) args: Vec<OsString>,
    pub(super) out: ControlWriter,
    pub(super) input: StdinFeeder,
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
    pub(super) fn report_started(&self) {
        if self.started.set(()).is_ok() {
            self.send(&ToOrigin::Started { node: &self.name }, &[]);
        }
    }

    pub(super) fn frame_limit(&self) -> usize {
        self.spec.frame_limit as usize
    }

    /// Sends a user's message to the origin. If `patient` is set, this method applies backpressure:
    /// it blocks while the node sends faster than the origin reads.
    pub(super) fn send_mailbox_message(&self, message: &MailboxMessage, patient: bool) {
        let MailboxMessage {
            to,
            type_name,
            encoding,
            payload,
        } = message;
        let head = ToOrigin::Message {
            to: to.clone(),
            type_name,
            encoding: *encoding,
        };
        let mut fits = Ok(());
        self.out
            .enqueue(|queue| fits = message::append(queue, self.frame_limit(), &head, payload));
        if patient {
            self.out.flush();
        } else {
            self.out.flush_if_idle();
        }
        if let Err(length) = fits {
            self.report_lost(&format!(
                "dropped a message of {length} bytes for mailbox `{}`: the limit is {}; raise the \
                 option `frame_limit`",
                to.name(),
                self.frame_limit()
            ));
        }
    }

    /// Reports an error that no caller receives. Erlang and older releases can only show it on the
    /// console.
    pub(super) fn report_lost(&self, text: &str) {
        let text = truncate::prefix(text, self.frame_limit().saturating_sub(MAX_HEADER_BYTES));
        if os::knows_value_encoding(self.spec.build) {
            self.send(&ToOrigin::Lost { text }, &[]);
        } else {
            self.print_note(text);
        }
    }

    pub(super) fn print_note(&self, text: &str) {
        if let Some(erlang) = &self.erlang {
            erlang.note(&self.out, text);
            self.out.flush_if_idle();
            return;
        }
        self.send(&ToOrigin::Note { text }, &[]);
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
