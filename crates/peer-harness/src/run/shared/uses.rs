//! Which hosts each scope uses. Their incidents count for its verdict, and their evidence is in its report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;
use peer_report::report::Attempt;
use peer_runtime::scope::{self, Scope};

use super::client::Client;
use super::wire::{Address, Checked, Reach, Request};

type Clients = BTreeMap<Address, Arc<Client>>;

/// By the id of the scope, until it is cleared.
static OF_SCOPES: Mutex<BTreeMap<u64, Clients>> = Mutex::new(BTreeMap::new());

/// The functions that this process has used. A static may have passed their results to tests that never called them.
static FUNCTIONS: Mutex<BTreeSet<Address>> = Mutex::new(BTreeSet::new());

/// Makes `scope` a user of a host, and of the functions that this host has called.
pub(crate) fn add(scope: &Scope, client: Arc<Client>) {
    let id = scope.id();
    if OF_SCOPES.lock().get(&id).is_some_and(|known| known.contains_key(&client.address)) {
        return;
    }
    let inner: Vec<_> = client.reach.functions.iter().map(|address| Arc::new(Client::join(address))).collect();
    for client in inner.into_iter().chain([client]) {
        client.reach.directory.iter().for_each(|directory| scope.add_shared_directory(directory.clone()));
        let kept = Arc::clone(OF_SCOPES.lock().entry(id).or_default().entry(client.address.clone()).or_insert(client));
        if !kept.address.is_hook {
            FUNCTIONS.lock().insert(kept.address.clone());
            kept.query::<()>(&Request::Use);
        }
    }
    scope.at_end(move |has_passed| {
        let clients = OF_SCOPES.lock().remove(&id).unwrap_or_default();
        for client in clients.values().filter(|client| !has_passed && !client.address.is_hook) {
            client.query::<()>(&Request::Keep);
        }
    });
}

/// The hosts that `scope` and its groups use, with the innermost client of each.
fn of(scope: &Scope) -> Clients {
    let all = OF_SCOPES.lock();
    scope.outer().iter().chain([scope]).filter_map(|scope| all.get(&scope.id())).flat_map(Clients::clone).collect()
}

pub(crate) fn has_any(scope: &Scope) -> bool {
    !of(scope).is_empty()
}

/// In a host whose hook or function has run in `scope`: leaves the functions that it has called to its own users.
pub(crate) fn pass_on(scope: &Scope) -> Reach {
    OF_SCOPES.lock().clear();
    Reach { directory: scope.directory(), functions: Vec::from_iter(std::mem::take(&mut *FUNCTIONS.lock())) }
}

/// Like `scope::settle_test`, and also for the shared servers of the test.
pub(crate) fn settle_test() {
    scope::settle_test();
    scope::existing().iter().flat_map(of).for_each(|(_, client)| client.drain());
}

/// Returns the incidents of the shared servers, as the test that has ended in `scope` judges them.
pub(crate) fn check(scope: &Scope) -> Checked {
    let (test, ended, policy) = (scope.name().to_owned(), SystemTime::now(), scope.incidents().policy());
    let request = Request::Check { test, began: ended - scope.since().elapsed(), ended, policy };
    joined(of(scope).values().map(|client| client.check(&request)))
}

/// At the exit of this process, returns the incidents of its shared functions that no test has judged.
pub(crate) fn check_rest() -> Checked {
    let request = Request::CheckRest { policy: scope::root().incidents().policy() };
    // A host waits for the check of each client that is still connected.
    let open: Vec<_> = OF_SCOPES.lock().values().flat_map(Clients::values).cloned().collect();
    let mut closed = FUNCTIONS.lock().clone();
    closed.retain(|address| open.iter().all(|client| client.address != *address));
    let open = open.iter().filter(|client| !client.address.is_hook).map(|client| client.check(&request));
    joined(open.chain(closed.iter().map(|address| Client::join(address).check(&request))))
}

fn joined(all: impl Iterator<Item = Checked>) -> Checked {
    let (failures, warnings): (Vec<_>, Vec<_>) = all.map(|it| (it.failures, it.warnings)).unzip();
    Checked { failures: failures.concat(), warnings: warnings.concat() }
}

/// Adds what the shared servers did to the attempt that has failed in `scope`.
pub(crate) fn add_evidence(scope: &Scope, attempt: &mut Attempt, failed_at: Instant) {
    of(scope).values().for_each(|client| client.add_evidence(attempt, scope.since(), failed_at));
}

/// The name and the last output of each shared function that this process has used.
pub(crate) fn outputs() -> Vec<(String, Vec<Line>)> {
    let output = |address: Address| {
        let lines = Client::join(&address).query::<Vec<Line>>(&Request::Output).filter(|lines| !lines.is_empty())?;
        Some((format!("the shared function `{}`", address.name), lines))
    };
    let all = FUNCTIONS.lock().clone();
    all.into_iter().filter_map(output).collect()
}
