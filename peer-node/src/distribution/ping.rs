//! Asks another node whether it is there, as OTP's `net_adm:ping/1` does.

use std::sync::Arc;

use peer_base::util::timeouts::CALL_TIMEOUT;

use super::control::PidOrName;
use super::encoded::{atom, tuple};
use super::local_node::LocalNode;
use super::process::Process;
use crate::term::{Atom, Term};

/// Calls the `net_kernel` of `node` with `{is_auth, OwnName}`, and returns whether it answers
/// `yes`. An open connection proves nothing, because the node behind it may be paused.
pub(super) async fn ping(local_node: &Arc<LocalNode>, node: &Atom) -> bool {
    let request = tuple(&[&atom("is_auth"), &atom(local_node.identity.name.as_str())]);
    let server = PidOrName::Name(Atom::new("net_kernel"));

    let mut process = Process::new(Arc::clone(local_node));
    let Ok(reply) = process.ask(node, &server, &request, CALL_TIMEOUT).await else {
        return false;
    };
    matches!(Term::decode(&reply), Ok(Term::Atom(answer)) if answer == "yes")
}
