//! Makes the files that a test has asked for with `peer::dump_on_failure`.

use std::time::Duration;

use peer_base::util::threads;
use peer_base::util::timeouts::Deadline;
use peer_runtime::scope::{Dump, Scope};

/// After this time, no further dump begins.
const LIMIT: Duration = Duration::from_secs(10);

/// Attaches the dumps of a failed test and of its groups to `scope`, and returns those that have
/// succeeded.
pub(super) fn attach(scope: &Scope) -> Vec<Dump> {
    let deadline = Deadline::after(LIMIT);
    let mut attached = Vec::new();
    for dump in scope.and_outer().flat_map(Scope::dumps) {
        if deadline.left().is_zero() {
            scope.comment(format!(
                "the dumps have taken {LIMIT:?}, so the bundle lacks the rest"
            ));
            break;
        }
        match make(dump.clone(), scope.clone()) {
            Ok(content) => {
                scope.attach(&dump.file, content);
                attached.push(dump);
            }
            Err(why) => scope.comment(format!("the bundle lacks `{}`: {why}", dump.file)),
        }
    }
    attached
}

fn make(dump: Dump, scope: Scope) -> Result<Vec<u8>, String> {
    let result = threads::run_apart("peer-dump", move || {
        let _entered = scope.enter();
        (dump.make)()
    });
    result.unwrap_or_else(|| Err("its function has panicked".to_owned()))
}
