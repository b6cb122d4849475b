//! Without the feature `erlang`, the origin keeps no Erlang state.
//!
//! These stand-ins have the signatures of the real methods, so that their callers need no `cfg`.

use peer_node::api::codec::{CodecError, Encoding};
use peer_node::api::mailbox::{MailboxMessage, MessageTarget};
use peer_node::protocol::wire::message::BootSpec;
use peer_node::term;
use serde::Serialize;

pub(crate) struct ErlangPeer;

impl ErlangPeer {
    pub(crate) fn complete_boot_spec(&self, spec: BootSpec) -> BootSpec {
        spec
    }

    pub(crate) fn has_booted(&self) -> bool {
        false
    }

    pub(crate) fn boot_problem(&self) -> Option<String> {
        None
    }

    pub(crate) fn name_problem(_: &str, _: &str) -> Option<String> {
        None
    }

    pub(crate) fn append_arguments(
        &self,
        args: &impl Serialize,
        out: &mut Vec<u8>,
    ) -> Result<(), CodecError> {
        Ok(term::append(args, out)?)
    }

    pub(crate) fn encode_message(
        &self,
        to: MessageTarget,
        content: &impl Serialize,
    ) -> Result<MailboxMessage, CodecError> {
        MailboxMessage::new(to, Encoding::Term, content)
    }

    pub(crate) fn write_input(&self, _: &[u8]) {}

    pub(crate) fn end_input(&self) {}

    pub(crate) fn existing_crash_dump(&self) -> Option<&std::path::Path> {
        None
    }

    pub(super) fn crash_dump_slogan(&self) -> Option<String> {
        None
    }
}
