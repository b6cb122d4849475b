//! Which hosts each scope uses. Their incidents count for its verdict, and their evidence is in its
//! report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;
use peer_report::report::Attempt;
use peer_runtime::scope::{self, Scope, SharedServers};

use super::client::Client;
use super::wire::{Address, Checked, Reach, Request};
use crate::context::selection::TestFilter;

type Clients = BTreeMap<Address, Arc<Client>>;

/// By the id of the scope, until it is cleared.
static OF_SCOPES: Mutex<BTreeMap<u64, Clients>> = Mutex::new(BTreeMap::new());

/// The functions that this process has used.
static FUNCTIONS: Mutex<Clients> = Mutex::new(BTreeMap::new());

/// Those of them that need a check at the exit. A static may pass their results to tests that never
/// call them.
static UNCHECKED: Mutex<Clients> = Mutex::new(BTreeMap::new());

/// Makes `scope` a user of a host, and of the functions that this host has called.
pub(crate) fn add(scope: &Scope, client: Arc<Client>) {
    let id = scope.id();
    if OF_SCOPES
        .lock()
        .get(&id)
        .is_some_and(|known| known.contains_key(&client.address))
    {
        return;
    }
    scope.add_shared_servers(SharedServers {
        directories: client.reach.directories.iter().cloned().collect(),
        processes: client
            .reach
            .processes
            .iter()
            .map(|(name, pid)| (name.clone(), (*pid, Instant::now())))
            .collect(),
        claims: Vec::new(),
    });
    let inner = client
        .reach
        .functions
        .iter()
        .map(|address| Arc::new(Client::unconnected(address.clone())));
    let mut new: Clients = inner
        .chain([Arc::clone(&client)])
        .map(|it| (it.address.clone(), it))
        .collect();
    OF_SCOPES.lock().entry(id).or_default().extend(new.clone());
    new.retain(|address, _| !address.is_hook);
    FUNCTIONS.lock().extend(new.clone());
    UNCHECKED.lock().extend(new.clone());
    scope.at_end(move |has_passed| {
        OF_SCOPES.lock().remove(&id);
        if !has_passed {
            keep(&new);
        }
    });
}

fn keep(functions: &Clients) {
    functions
        .values()
        .for_each(|client| _ = client.query::<()>(&Request::Keep));
}

/// Keeps the directories of all functions that this failing process has used. The failure of a
/// plain test may not have shown before.
pub(crate) fn keep_all() {
    let all = FUNCTIONS.lock().clone();
    keep(&all);
}

/// The hosts that `scope` and its groups use.
fn of(scope: &Scope) -> Clients {
    let all = OF_SCOPES.lock();
    scope
        .and_outer()
        .filter_map(|scope| all.get(&scope.id()))
        .flat_map(Clients::clone)
        .collect()
}

/// Leaves the servers of functions out of the report of `scope`. The exit of the process still
/// checks them.
pub(crate) fn forget_functions(scope: &Scope) {
    OF_SCOPES
        .lock()
        .entry(scope.id())
        .and_modify(|used| used.retain(|address, _| address.is_hook));
}

pub(crate) fn claim(scope: &Scope, text: String) {
    scope.add_shared_servers(SharedServers {
        claims: vec![text.clone()],
        ..SharedServers::default()
    });
    let request = Request::Claim {
        test: scope.name().to_owned(),
        text,
    };
    of(scope)
        .values()
        .for_each(|client| _ = client.query::<()>(&request));
}

pub(crate) fn has_any(scope: &Scope) -> bool {
    !of(scope).is_empty()
}

/// In a host whose hook or function has run in `scope`: leaves the functions that it has called to
/// its own users.
pub(crate) fn pass_on(scope: &Scope) -> Reach {
    UNCHECKED.lock().clear();
    let SharedServers {
        directories,
        processes,
        ..
    } = scope.shared_servers();
    let own = scope
        .peers()
        .into_iter()
        .filter_map(|peer| Some((peer.name().to_owned(), peer.local_pid()?)));
    Reach {
        directories: scope.directory().into_iter().chain(directories).collect(),
        processes: own
            .chain(processes.into_iter().map(|(name, (pid, _))| (name, pid)))
            .collect(),
        functions: FUNCTIONS.lock().keys().cloned().collect(),
    }
}

/// Like `scope::settle_test`, and also for the shared servers of the test.
pub(crate) fn settle_test() {
    scope::settle_test();
    if let Some(scope) = scope::existing() {
        drain(&scope);
    }
}

/// Waits until the hosts that `scope` uses have read what their servers have printed so far.
pub(crate) fn drain(scope: &Scope) {
    for (_, client) in of(scope) {
        client.drain();
    }
}

/// Returns the incidents of the shared servers, as the test that has ended in `scope` judges them.
pub(crate) fn check(scope: &Scope) -> Checked {
    let (test, ended, policy) = (
        scope.name().to_owned(),
        SystemTime::now(),
        scope.incidents().policy(),
    );
    let request = Request::Check {
        test,
        began: ended - scope.since().elapsed(),
        ended,
        policy,
    };
    let used = of(scope);
    if TestFilter::own().is_one_test() && scope.outer().is_empty() {
        // No test or hook follows in this process, so a later incident is one of another process's
        // test.
        UNCHECKED
            .lock()
            .retain(|address, _| !used.contains_key(address));
    }
    joined(used.values().map(|client| client.check(&request)))
}

/// At the exit of this process, returns the incidents of its shared functions that no test has
/// judged.
pub(crate) fn check_rest() -> Checked {
    let request = Request::CheckRest {
        policy: scope::root().incidents().policy(),
    };
    let unchecked = std::mem::take(&mut *UNCHECKED.lock());
    joined(unchecked.values().map(|client| client.check(&request)))
}

fn joined(all: impl Iterator<Item = Checked>) -> Checked {
    let (failures, warnings): (Vec<_>, Vec<_>) = all.map(|it| (it.failures, it.warnings)).unzip();
    Checked {
        failures: failures.concat(),
        warnings: warnings.concat(),
    }
}

/// Adds what the shared servers did to the attempt that has failed in `scope`.
pub(crate) fn add_evidence(scope: &Scope, attempt: &mut Attempt, failed_at: Instant) {
    of(scope)
        .values()
        .for_each(|client| client.add_evidence(attempt, scope, failed_at));
}

/// The name and the last output of each shared function that this process has used.
pub(crate) fn outputs() -> Vec<(String, Vec<Line>)> {
    let output = |(address, client): (Address, Arc<Client>)| {
        let lines = client
            .query::<Vec<Line>>(&Request::Output)
            .filter(|lines| !lines.is_empty())?;
        Some((format!("the shared function `{}`", address.name), lines))
    };
    let all = FUNCTIONS.lock().clone();
    all.into_iter().filter_map(output).collect()
}
