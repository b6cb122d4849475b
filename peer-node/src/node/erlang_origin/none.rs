//! Without the feature `erlang`, no origin is an Erlang node.

use std::io;

use crate::protocol::link::blocking::ControlWriter;
use crate::protocol::wire::frame::FrameStream;

pub(super) enum ErlangOrigin {}

impl ErlangOrigin {
    pub(super) fn install_encoder(&self, _: &ControlWriter) {
        match *self {}
    }

    pub(super) fn queue_output(&self, _: &ControlWriter) {
        match *self {}
    }

    pub(super) fn note(&self, _: &ControlWriter, _: &str) {
        match *self {}
    }

    pub(super) fn new_frame_stream(&self) -> FrameStream {
        match *self {}
    }

    pub(super) fn join_cluster(&self, _: fn() -> !) -> io::Result<()> {
        match *self {}
    }
}
