//! Without the feature `erlang`, this process is never the peer of an Erlang node.

use std::ffi::OsString;

use peer_base::os::BeforeMain;

use crate::node::boot::PreparedNode;
use crate::node::runtime::NodeRuntime;
use crate::protocol::link::blocking::QueueLevel;
use crate::protocol::wire::message::{FunctionRef, ToPeer};

pub(crate) fn offer_functions() {}

pub fn prepare(_: &[OsString], _: &BeforeMain) -> Option<PreparedNode> {
    None
}

pub(super) fn relay_console(_: &NodeRuntime) {}

pub(super) fn intercept(_: &NodeRuntime, _: &ToPeer<'_>, _: &[u8]) -> bool {
    false
}

pub(super) fn run(_: &NodeRuntime, _: Option<u64>, _: &FunctionRef<'_>, _: &[u8]) -> QueueLevel {
    QueueLevel::HasRoom
}
