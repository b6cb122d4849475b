//! The shared servers that each scope uses, by their fixture processes. Their incidents count for
//! its verdict, and their evidence is in its report.
//!
//! "Function" here means a `#[peer::shared]` function, and a client is this process's connection to
//! a fixture process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_report::facts::labels::Labels;
use peer_report::facts::line::Line;
use peer_report::report::Attempt;
use peer_runtime::PeerState;
use peer_runtime::facade::scope::{self, Scope, SharedServerProcess, SharedServers};

use super::client::FixtureProcessClient;
use super::wire::{
    CheckReply, ClientRequest, FixtureProcessAddress, LocalSharedServer, SharedResources,
};
use crate::context::selection::TestFilter;

type ClientsByAddress = BTreeMap<FixtureProcessAddress, Arc<FixtureProcessClient>>;

static CLIENTS: ClientRegistry = ClientRegistry {
    by_scope: Mutex::new(BTreeMap::new()),
    used_functions: Mutex::new(BTreeMap::new()),
    unchecked_functions: Mutex::new(BTreeMap::new()),
};

/// The clients that this process has for fixture processes.
struct ClientRegistry {
    /// The clients of each scope, by the scope's id. The cleanup of a scope removes its entry.
    by_scope: Mutex<BTreeMap<u64, ClientsByAddress>>,
    /// The functions that this process has used.
    used_functions: Mutex<ClientsByAddress>,
    /// Those of them that need a check at the exit. A static may pass their results to tests that
    /// never call them.
    unchecked_functions: Mutex<ClientsByAddress>,
}

/// Makes `scope` a user of a fixture process, and of the functions which that process has called.
pub(crate) fn add(scope: &Scope, client: Arc<FixtureProcessClient>) {
    let scope_id = scope.id();
    let is_known = CLIENTS
        .by_scope
        .lock()
        .get(&scope_id)
        .is_some_and(|known| known.contains_key(&client.address));
    if is_known {
        return;
    }

    // The scope records each server with its pid, and with the time from which it has used it.
    let resources = &client.resources;
    let mut processes = BTreeMap::new();
    for server in &resources.processes {
        let process = SharedServerProcess {
            pid: server.pid,
            received_at: Instant::now(),
        };
        processes.insert(server.name.clone(), process);
    }
    scope.records().add_shared_servers(SharedServers {
        directories: resources.directories.iter().cloned().collect(),
        processes,
        output_claims: Vec::new(),
    });
    // Number the servers now, so that every later warning and report agrees.
    scope.add_labels(&resources.labels);

    let mut clients = ClientsByAddress::new();
    for address in &resources.functions {
        let called_function = FixtureProcessClient::unconnected(address.clone());
        clients.insert(address.clone(), Arc::new(called_function));
    }
    clients.insert(client.address.clone(), client);
    CLIENTS
        .by_scope
        .lock()
        .entry(scope_id)
        .or_default()
        .extend(clients.clone());

    // The process of a hook learns of failures when its client leaves. Functions have no such step,
    // so they are tracked here.
    let mut functions = clients;
    functions.retain(|address, _| !address.is_hook);
    CLIENTS.used_functions.lock().extend(functions.clone());
    CLIENTS.unchecked_functions.lock().extend(functions.clone());

    scope.at_end(move |has_passed| {
        CLIENTS.by_scope.lock().remove(&scope_id);
        if !has_passed {
            keep_directories(&functions);
        }
    });
}

/// Asks the processes of `functions` to keep their directories as evidence of a failure.
fn keep_directories(functions: &ClientsByAddress) {
    for client in functions.values() {
        client.query::<()>(&ClientRequest::KeepDirectory);
    }
}

/// Keeps the directories of all functions that this failing process has used. The failure of a
/// plain test may not have been known when its scope ended.
pub(crate) fn keep_all_directories() {
    let functions = CLIENTS.used_functions.lock().clone();
    keep_directories(&functions);
}

/// The clients of the fixture processes that `scope` and its groups use.
fn clients_of(scope: &Scope) -> ClientsByAddress {
    let clients_by_scope = CLIENTS.by_scope.lock();
    scope
        .self_and_enclosing()
        .filter_map(|scope| clients_by_scope.get(&scope.id()))
        .flat_map(ClientsByAddress::clone)
        .collect()
}

/// Leaves the servers of functions out of the report of `scope`. The exit of the process still
/// checks them.
pub(crate) fn forget_functions(scope: &Scope) {
    if let Some(clients) = CLIENTS.by_scope.lock().get_mut(&scope.id()) {
        clients.retain(|address, _| address.is_hook);
    }
}

/// Records that the lines of shared servers which contain `text` are about the test of `scope`.
pub(crate) fn claim_output(scope: &Scope, text: String) {
    scope.records().add_shared_servers(SharedServers {
        output_claims: vec![text.clone()],
        ..SharedServers::default()
    });

    let request = ClientRequest::ClaimOutput {
        test: scope.name().to_owned(),
        text,
    };
    for client in clients_of(scope).values() {
        client.query::<()>(&request);
    }
}

/// Whether `scope` or one of its groups uses a fixture process.
pub(crate) fn has_any(scope: &Scope) -> bool {
    !clients_of(scope).is_empty()
}

/// Returns what the users of this fixture process can reach, after its hook or function has run in
/// `scope`. Those users also take over the checks of the functions that this process has called.
pub(crate) fn hand_over_resources(scope: &Scope) -> SharedResources {
    CLIENTS.unchecked_functions.lock().clear();
    let shared_servers = scope.shared_servers();

    let mut processes = Vec::new();
    for peer in scope.peer_snapshots() {
        if let Some(pid) = peer.local_pid() {
            processes.push(LocalSharedServer {
                name: peer.name().to_owned(),
                pid,
            });
        }
    }
    for (name, process) in shared_servers.processes {
        processes.push(LocalSharedServer {
            name,
            pid: process.pid,
        });
    }

    let mut directories = Vec::from_iter(scope.directory());
    directories.extend(shared_servers.directories);

    SharedResources {
        directories,
        processes,
        functions: CLIENTS.used_functions.lock().keys().cloned().collect(),
        labels: labels_of_live_peers(scope),
    }
}

/// A server that has only prepared another one must not take a number in the labels of a test.
fn labels_of_live_peers(scope: &Scope) -> Labels {
    let peers = scope.peer_snapshots();
    let (down, live): (Vec<_>, Vec<_>) = peers
        .iter()
        .partition(|peer| matches!(peer.state(), PeerState::Down(_)));

    let mut unused_names: Vec<&str> = down.iter().map(|peer| peer.name()).collect();
    unused_names.retain(|name| live.iter().all(|peer| peer.name() != *name));
    scope.labels().without(&unused_names)
}

/// Catches up with the peers of the calling thread's failing test, and with its shared servers.
/// That is, it reads their pending output, and waits briefly for the test's peers that are exiting.
pub(crate) fn settle_test() {
    scope::sync_failing_test();
    if let Some(scope) = scope::existing_scope() {
        drain_output(&scope);
    }
}

/// Waits until the fixture processes that `scope` uses have read their servers' output so far.
pub(crate) fn drain_output(scope: &Scope) {
    for (_, client) in clients_of(scope) {
        client.drain_output();
    }
}

/// Returns the incidents of the shared servers, as the test that has ended in `scope` judges them.
pub(crate) fn check_incidents(scope: &Scope) -> CheckReply {
    let ended = SystemTime::now();
    let request = ClientRequest::Check {
        test: scope.name().to_owned(),
        began: ended - scope.started_at().elapsed(),
        ended,
        policy: scope.incidents().policy(),
    };

    let used = clients_of(scope);
    let has_local_group_hooks = !scope.enclosing_scopes().is_empty();
    if TestFilter::of_this_process().is_one_test() && !has_local_group_hooks {
        // No test or hook follows in this process, so a later incident belongs to a test of another
        // process. The exit of this process must not report it.
        CLIENTS
            .unchecked_functions
            .lock()
            .retain(|address, _| !used.contains_key(address));
    }

    let reply = check_all(&used, &request);
    scope.add_labels(&reply.labels);
    reply
}

/// At the exit of this process, returns the incidents of its shared functions that no test has
/// judged.
pub(crate) fn check_remaining_incidents() -> CheckReply {
    let request = ClientRequest::CheckRemaining {
        policy: scope::root().incidents().policy(),
    };
    let unchecked = std::mem::take(&mut *CLIENTS.unchecked_functions.lock());
    check_all(&unchecked, &request)
}

/// Sends `request` to the fixture process of each client, and merges the replies.
fn check_all(clients: &ClientsByAddress, request: &ClientRequest) -> CheckReply {
    let mut merged = CheckReply::default();
    for client in clients.values() {
        let reply = client.check(request);
        merged.failures.extend(reply.failures);
        merged.warnings.extend(reply.warnings);
        merged.labels.extend(&reply.labels);
    }
    merged
}

/// Adds what the shared servers did to the attempt that has failed in `scope`.
pub(crate) fn add_evidence(scope: &Scope, attempt: &mut Attempt, failed_at: Instant) {
    for client in clients_of(scope).values() {
        client.add_evidence(attempt, scope, failed_at);
    }
}

/// The name and the last output of each shared function that this process has used.
pub(crate) fn function_outputs() -> Vec<(String, Vec<Line>)> {
    let functions = CLIENTS.used_functions.lock().clone();
    let mut outputs = Vec::new();
    for (address, client) in functions {
        let lines: Vec<Line> = client.query(&ClientRequest::Output).unwrap_or_default();
        if !lines.is_empty() {
            outputs.push((format!("the shared function `{}`", address.name), lines));
        }
    }
    outputs
}
