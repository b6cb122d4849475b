//! `#[peer_test(everywhere)]`: runs the test body in all nodes of the test at once.

mod node;
mod origin;

pub(crate) use node::{RANK_FUNCTIONS, forward_comment, forward_secret};
pub(crate) use origin::run;
