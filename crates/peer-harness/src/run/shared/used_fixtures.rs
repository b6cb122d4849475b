//! Which hosts each scope uses. Their incidents count for its verdict, and their evidence is in its
//! report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;
use peer_report::report::Attempt;
use peer_runtime::scope::{self, Scope, SharedServers};

use super::client::FixtureClient;
use super::wire::{CheckReply, FixtureAddress, FixtureRequest, FixtureResources};
use crate::context::selection::TestFilter;

type FixtureClients = BTreeMap<FixtureAddress, Arc<FixtureClient>>;

/// By the id of the scope, until it is cleared.
static CLIENTS_BY_SCOPE: Mutex<BTreeMap<u64, FixtureClients>> = Mutex::new(BTreeMap::new());

/// The functions that this process has used.
static USED_FUNCTIONS: Mutex<FixtureClients> = Mutex::new(BTreeMap::new());

/// Those of them that need a check at the exit. A static may pass their results to tests that never
/// call them.
static UNCHECKED_FUNCTIONS: Mutex<FixtureClients> = Mutex::new(BTreeMap::new());

/// Makes `scope` a user of a host, and of the functions that this host has called.
pub(crate) fn add(scope: &Scope, client: Arc<FixtureClient>) {
    let id = scope.id();
    if CLIENTS_BY_SCOPE
        .lock()
        .get(&id)
        .is_some_and(|known| known.contains_key(&client.address))
    {
        return;
    }
    scope.add_shared_servers(SharedServers {
        directories: client.resources.directories.iter().cloned().collect(),
        processes: client
            .resources
            .processes
            .iter()
            .map(|(name, pid)| (name.clone(), (*pid, Instant::now())))
            .collect(),
        output_claims: Vec::new(),
    });
    let inner = client
        .resources
        .functions
        .iter()
        .map(|address| Arc::new(FixtureClient::unconnected(address.clone())));
    let mut new: FixtureClients = inner
        .chain([Arc::clone(&client)])
        .map(|it| (it.address.clone(), it))
        .collect();
    CLIENTS_BY_SCOPE
        .lock()
        .entry(id)
        .or_default()
        .extend(new.clone());
    new.retain(|address, _| !address.is_hook);
    USED_FUNCTIONS.lock().extend(new.clone());
    UNCHECKED_FUNCTIONS.lock().extend(new.clone());
    scope.at_end(move |has_passed| {
        CLIENTS_BY_SCOPE.lock().remove(&id);
        if !has_passed {
            keep_directories(&new);
        }
    });
}

fn keep_directories(functions: &FixtureClients) {
    functions
        .values()
        .for_each(|client| _ = client.query::<()>(&FixtureRequest::KeepDirectory));
}

/// Keeps the directories of all functions that this failing process has used. The failure of a
/// plain test may not have shown before.
pub(crate) fn keep_all_directories() {
    let all = USED_FUNCTIONS.lock().clone();
    keep_directories(&all);
}

/// The hosts that `scope` and its groups use.
fn clients_of(scope: &Scope) -> FixtureClients {
    let all = CLIENTS_BY_SCOPE.lock();
    scope
        .self_and_enclosing()
        .filter_map(|scope| all.get(&scope.id()))
        .flat_map(FixtureClients::clone)
        .collect()
}

/// Leaves the servers of functions out of the report of `scope`. The exit of the process still
/// checks them.
pub(crate) fn forget_functions(scope: &Scope) {
    CLIENTS_BY_SCOPE
        .lock()
        .entry(scope.id())
        .and_modify(|used| used.retain(|address, _| address.is_hook));
}

pub(crate) fn claim_output(scope: &Scope, text: String) {
    scope.add_shared_servers(SharedServers {
        output_claims: vec![text.clone()],
        ..SharedServers::default()
    });
    let request = FixtureRequest::ClaimOutput {
        test: scope.name().to_owned(),
        text,
    };
    clients_of(scope)
        .values()
        .for_each(|client| _ = client.query::<()>(&request));
}

pub(crate) fn has_any(scope: &Scope) -> bool {
    !clients_of(scope).is_empty()
}

/// In a host whose hook or function has run in `scope`: leaves the functions that it has called to
/// its own users.
pub(crate) fn hand_over_resources(scope: &Scope) -> FixtureResources {
    UNCHECKED_FUNCTIONS.lock().clear();
    let SharedServers {
        directories,
        processes,
        ..
    } = scope.shared_servers();
    let own = scope
        .peer_snapshots()
        .into_iter()
        .filter_map(|peer| Some((peer.name().to_owned(), peer.local_pid()?)));
    FixtureResources {
        directories: scope.directory().into_iter().chain(directories).collect(),
        processes: own
            .chain(processes.into_iter().map(|(name, (pid, _))| (name, pid)))
            .collect(),
        functions: USED_FUNCTIONS.lock().keys().cloned().collect(),
    }
}

/// Like `scope::settle_test`, and also for the shared servers of the test.
pub(crate) fn settle_test() {
    scope::sync_failing_test();
    if let Some(scope) = scope::existing_scope() {
        drain_output(&scope);
    }
}

/// Waits until the hosts that `scope` uses have read what their servers have printed so far.
pub(crate) fn drain_output(scope: &Scope) {
    for (_, client) in clients_of(scope) {
        client.drain_output();
    }
}

/// Returns the incidents of the shared servers, as the test that has ended in `scope` judges them.
pub(crate) fn check_incidents(scope: &Scope) -> CheckReply {
    let (test, ended, policy) = (
        scope.name().to_owned(),
        SystemTime::now(),
        scope.incidents().policy(),
    );
    let request = FixtureRequest::Check {
        test,
        began: ended - scope.started_at().elapsed(),
        ended,
        policy,
    };
    let used = clients_of(scope);
    if TestFilter::of_this_process().is_one_test() && scope.enclosing_scopes().is_empty() {
        // No test or hook follows in this process, so a later incident is one of another process's
        // test.
        UNCHECKED_FUNCTIONS
            .lock()
            .retain(|address, _| !used.contains_key(address));
    }
    merge_replies(used.values().map(|client| client.check(&request)))
}

/// At the exit of this process, returns the incidents of its shared functions that no test has
/// judged.
pub(crate) fn check_remaining_incidents() -> CheckReply {
    let request = FixtureRequest::CheckRemaining {
        policy: scope::root().incidents().policy(),
    };
    let unchecked = std::mem::take(&mut *UNCHECKED_FUNCTIONS.lock());
    merge_replies(unchecked.values().map(|client| client.check(&request)))
}

fn merge_replies(all: impl Iterator<Item = CheckReply>) -> CheckReply {
    let (failures, warnings): (Vec<_>, Vec<_>) = all.map(|it| (it.failures, it.warnings)).unzip();
    CheckReply {
        failures: failures.concat(),
        warnings: warnings.concat(),
    }
}

/// Adds what the shared servers did to the attempt that has failed in `scope`.
pub(crate) fn add_evidence(scope: &Scope, attempt: &mut Attempt, failed_at: Instant) {
    clients_of(scope)
        .values()
        .for_each(|client| client.add_evidence(attempt, scope, failed_at));
}

/// The name and the last output of each shared function that this process has used.
pub(crate) fn function_outputs() -> Vec<(String, Vec<Line>)> {
    let output = |(address, client): (FixtureAddress, Arc<FixtureClient>)| {
        let lines = client
            .query::<Vec<Line>>(&FixtureRequest::Output)
            .filter(|lines| !lines.is_empty())?;
        Some((format!("the shared function `{}`", address.name), lines))
    };
    let all = USED_FUNCTIONS.lock().clone();
    all.into_iter().filter_map(output).collect()
}
