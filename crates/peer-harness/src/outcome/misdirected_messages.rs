//! Finds messages that wait in another scope than their receiver, or under another name.
//!
//! A message that a node sends by name goes to the scope that owns the node. A test that uses the
//! node of a group has mailboxes of its own, and so does not receive it.

use peer_runtime::facade::scope::{self, Scope};

/// Returns a hint for each mailbox that was awaited in vain while another scope that `failed_scope`
/// can use had a message under the same name. Without such a hint, names the mailboxes that have
/// messages, but were never opened.
pub(super) fn hints(failed_scope: &Scope) -> Vec<String> {
    let mut scopes: Vec<&Scope> = failed_scope.self_and_enclosing().collect();
    if failed_scope.is_test() {
        scopes.push(scope::root());
    }

    let mut hints = Vec::new();
    for receiver in &scopes {
        for name in receiver.mailboxes().awaited_names() {
            let holder = scopes
                .iter()
                .find(|scope| scope.mailboxes().has_message_sent_by_name(&name));
            let Some(holder) = holder else { continue };

            let holder = describe(holder, failed_scope);
            let receiver = describe(receiver, failed_scope);
            hints.push(format!(
                "a message waits in the mailbox `{name}` of {holder}, which owns the node that \
                 sent it; the mailbox `{name}` of {receiver} is another one, and was empty\n\
                 help: pass `mailbox.address()` to the node, and let it call `address.send(..)`"
            ));
        }
    }

    if hints.is_empty() {
        return unopened_hints(failed_scope);
    }
    hints
}

fn unopened_hints(failed_scope: &Scope) -> Vec<String> {
    let has_waited = failed_scope
        .self_and_enclosing()
        .any(|scope| !scope.mailboxes().awaited_names().is_empty());
    if !has_waited {
        return Vec::new();
    }

    let mut hints = Vec::new();
    for scope in failed_scope.self_and_enclosing() {
        for mailbox in scope.mailboxes().unopened() {
            hints.push(format!("in {}, {mailbox}", describe(scope, failed_scope)));
        }
    }
    hints
}

fn describe(scope: &Scope, failed_scope: &Scope) -> String {
    if !scope.is_test() {
        "this program".to_owned()
    } else if scope.id() == failed_scope.id() {
        format!("`{}`", scope.name())
    } else {
        format!("the group `{}`", scope.name())
    }
}
