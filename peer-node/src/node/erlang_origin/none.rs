//! Without the feature `erlang`, no origin is an Erlang node.

use std::io;

use crate::protocol::link::blocking::Outgoing;
use crate::protocol::wire::frame::Stream;

pub(super) enum ErlangOrigin {}

impl ErlangOrigin {
    pub(super) fn translate(&self, _: &Outgoing) {
        match *self {}
    }

    pub(super) fn print(&self, _: &Outgoing) {
        match *self {}
    }

    pub(super) fn note(&self, _: &Outgoing, _: &str) {
        match *self {}
    }

    pub(super) fn stream(&self) -> Stream {
        match *self {}
    }

    pub(super) fn join(&self, _: fn() -> !) -> io::Result<()> {
        match *self {}
    }
}
