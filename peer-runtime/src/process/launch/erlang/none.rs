//! Without the feature `erlang`, no Erlang node is launched.

use peer_node::diag::error::Error;

use crate::api::options::{Erlang, StartOptions};
use crate::process::client::SpawnRequest;

pub(super) fn request(erlang: &Erlang, _: &StartOptions) -> Result<SpawnRequest, Error> {
    match *erlang {}
}
