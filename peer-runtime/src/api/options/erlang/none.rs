//! Without the feature `erlang`, the option `erlang` is never set.

use std::fmt;

use peer_node::diag::error::Error;

#[derive(Clone)]
#[allow(unreachable_pub, reason = "the real type is exported")]
pub enum Erlang {}

impl Erlang {
    pub(super) fn select(&mut self, _: &str) -> Result<(), Error> {
        match *self {}
    }
}

impl fmt::Display for Erlang {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}
