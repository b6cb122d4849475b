//! Without the feature `erlang`, the origin keeps no Erlang state.

use peer_node::api::codec::{CodecError, Encoding};
use peer_node::api::mailbox::{Message, Target};
use peer_node::protocol::wire::message::BootSpec;
use peer_node::term;
use serde::Serialize;

pub(crate) struct ErlangPeer;

impl ErlangPeer {
    pub(crate) fn complete(&self, spec: BootSpec) -> BootSpec {
        spec
    }

    pub(crate) fn boot_problem(&self) -> Option<String> {
        None
    }

    pub(crate) fn name_problem(_: &str) -> Option<String> {
        None
    }

    pub(crate) fn append_arguments(
        &self,
        args: &impl Serialize,
        out: &mut Vec<u8>,
    ) -> Result<(), CodecError> {
        Ok(term::append(args, out)?)
    }

    pub(crate) fn message(
        &self,
        to: Target,
        content: &impl Serialize,
    ) -> Result<Message, CodecError> {
        Message::new(to, Encoding::Term, content)
    }

    pub(crate) fn feed(&self, _: &[u8]) {}

    pub(crate) fn end_input(&self) {}

    pub(crate) fn dump(&self) -> Option<&std::path::Path> {
        None
    }

    pub(super) fn slogan(&self) -> Option<String> {
        None
    }
}
