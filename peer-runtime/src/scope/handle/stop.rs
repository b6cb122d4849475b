//! Ends the scope of a test: stops its peers, and releases its ports, its directory and its hosts.

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, UNLIMITED};

use super::Scope;
use crate::control::peer::Peer;
use crate::control::task::leaks;
use crate::hosts::HostLease;
use crate::scope::end::stop_order;
use crate::state::exit_detection;
use crate::state::incarnation::Incarnation;

/// How long an ending scope waits for its linked peers to exit, in addition to the longest grace
/// period of their shutdown policies.
const SCOPE_END_TIMEOUT: Duration = Duration::from_secs(10);

/// A future that completes when the peers may take no more time to stop.
pub(in crate::scope) type StopDeadlineFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

impl Scope {
    /// Removes the scope's directory if the test has passed. Returns the path if the directory is
    /// kept instead. The directory is never removed while a peer that outlives the scope needs it.
    /// Call this after the linked peers have ended.
    pub fn clean_up_unless_needed(&self, passed: bool) -> io::Result<Option<PathBuf>> {
        let own = &self.0.resources.priv_dir;
        if !self.are_resources_needed() {
            return self.clean_up(passed);
        }
        if !passed {
            own.keep();
        }
        Ok(own.created_path().filter(|_| own.is_kept()))
    }

    /// Returns whether the scope's directory and ports are still needed. They are if a peer that
    /// outlives the scope is still running or can be restarted, or if another test may be using
    /// them.
    pub fn are_resources_needed(&self) -> bool {
        !self.needed_survivor_names().is_empty() || self.0.loans.outlast_test()
    }

    /// Returns the names of the peers that outlive the scope, and are still running or can be
    /// restarted.
    pub(in crate::scope) fn needed_survivor_names(&self) -> Vec<Arc<str>> {
        let needed = self
            .0
            .peers
            .survivors()
            .into_iter()
            .filter(|peer| peer.is_held || !peer.incarnation.lifecycle.is_down());
        needed
            .map(|peer| Arc::clone(&peer.incarnation.identity.name))
            .collect()
    }

    /// Returns whether the scope may have files on other hosts.
    pub fn has_other_hosts(&self) -> bool {
        !self.0.peers.host_leases().is_empty()
    }

    /// Like [`clear`](Self::clear), but does not keep the directory for surviving peers.
    pub fn clean_up(&self, passed: bool) -> io::Result<Option<PathBuf>> {
        let cleaned = self.0.cleanups.run(passed);
        self.0.resources.ports.release_all();
        let own = &self.0.resources.priv_dir;
        let leases = self.0.peers.host_leases();
        // The path of the local directory is needed only to find the corresponding directories on
        // other hosts. Without such hosts, skip `plan`, which would needlessly choose a name for a
        // directory that has none yet.
        let here = if leases.is_empty() {
            None
        } else {
            own.planned_path()
        };
        let keeps = (!passed || own.is_kept()) && leases.iter().any(HostLease::has_own_dir);
        let there: Vec<_> = here
            .iter()
            .flat_map(|here| {
                leases
                    .iter()
                    .filter_map(|lease| lease.clean_up_directory(here, keeps))
            })
            .collect();
        let kept = self
            .0
            .resources
            .end(!passed)?
            .or_else(|| there.into_iter().next());
        if kept.is_some() {
            Ok(kept)
        } else {
            cleaned.map(|()| None)
        }
    }

    /// Calls `cleanup` when the scope is cleared, with whether its owner has passed.
    pub fn at_end(&self, cleanup: impl FnOnce(bool) + Send + 'static) {
        self.0.cleanups.add(Box::new(cleanup));
    }

    /// Runs the cleanups of a scope whose directory has another lifetime, unless a surviving peer
    /// may need them to wait.
    pub fn run_cleanups(&self, passed: bool) -> io::Result<()> {
        if self.are_resources_needed() {
            Ok(())
        } else {
            self.0.cleanups.run(passed)
        }
    }

    /// Waits until the peers that have begun to exit are gone, so that all their crashes are
    /// recorded. In a test, this covers only the linked peers.
    pub async fn wait_for_pending_crashes(&self) {
        for peer in self.0.peers.find_exiting(!self.is_test()).await {
            peer.lifecycle.wait_gone().await;
        }
    }

    /// Stops the linked peers of these scopes, which end for the reason `why`. Without a reason,
    /// the executable is exiting, and all peers stop.
    pub(in crate::scope) async fn stop_peers(
        scopes: &[&Self],
        why: Option<&str>,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        Self::prepare_stop(scopes, why.is_none(), too_late).await;
        for scope in scopes {
            match why {
                Some(why) => scope.close(why).await,
                None => scope.incidents().begin_last_stop(),
            }
            // A peer may need another one in order to stop.
            for peer in scope.0.peers.all() {
                peer.current().resume_if_paused().await;
            }
        }
        let peers: Vec<_> = scopes
            .iter()
            .flat_map(|scope| scope.0.peers.with_start_intervals(why.is_none()))
            .collect();
        peers
            .iter()
            .for_each(|(peer, _)| peer.handle.before_final_stop());
        for together in stop_order::group_into_batches(peers) {
            stop_together(&together, too_late).await;
        }
        for scope in scopes {
            // Any start that outlasts this deadline fails, because the scope has ended.
            run_until_deadline(
                too_late,
                io_thread::within(
                    Deadline::after(SCOPE_END_TIMEOUT),
                    scope.0.peers.wait_for_pending_starts(),
                ),
            )
            .await;
            remove_hosts(
                scope
                    .0
                    .peers
                    .all()
                    .into_iter()
                    .filter(|peer| peer.current().lifecycle.is_down()),
            )
            .await;
            scope.0.transcript.flush();
            if !scope.are_resources_needed() {
                scope.0.resources.ports.release_all();
            }
        }
    }

    /// Refuses further starts, fails all waits, and heals the network.
    async fn close(&self, why: &str) {
        // If the scope is ended more than once, the first reason is kept.
        self.0
            .peers
            .close(|| drop(self.0.end_reason.set(why.to_owned())));
        self.0.mailboxes.close(&self.ended_message());
        for node in self.0.peers.running_nodes() {
            let name = &node.identity.name;
            self.0
                .barriers
                .waits_of_node(name)
                .iter()
                .for_each(|_| self.incidents().record_broken_wait(name));
        }
        self.0
            .barriers
            .close(&format!("{}: {why}", self.ended_message()));
        self.network().heal_at_end().await;
    }

    /// Prepares one stop of the peers of these scopes. It lets the crashes that have begun run
    /// their course, so that the stop neither hides them nor takes the blame.
    async fn prepare_stop(
        scopes: &[&Self],
        with_survivors: bool,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        // First ask which peers are exiting, and only then read the clock. The query skips peers
        // that are already down. If the clock were read first, a peer could go down between the two
        // steps. It would be missing from `ending` although it exited after `since`, so its crash
        // would be blamed on the end of the scope.
        let queries: Vec<_> = scopes
            .iter()
            .map(|scope| scope.0.peers.find_exiting(with_survivors))
            .collect();
        let since = Instant::now();
        for (scope, ending) in scopes.iter().zip(queries) {
            // The end of the scope did not cause the crashes of the peers that were already
            // exiting, nor those of the peers that outlive it.
            let ending = run_until_deadline(too_late, ending)
                .await
                .unwrap_or_default();
            let spared = scope
                .0
                .peers
                .survivors()
                .into_iter()
                .filter(|_| !with_survivors);
            let spared = spared
                .map(|peer| peer.incarnation)
                .inspect(|peer| scope.incidents().exempt_from_teardown(&peer.identity.name));
            let others = ending.into_iter().chain(spared);
            scope.incidents().record_stop(
                since,
                others.map(|peer| Arc::clone(&peer.identity.name)).collect(),
            );
        }
        let stopping = || {
            scopes
                .iter()
                .flat_map(|scope| scope.0.peers.peers_to_stop(with_survivors))
        };
        let running: Vec<_> = stopping().collect();
        let peers: Vec<&Incarnation> = running.iter().map(Arc::as_ref).collect();
        run_until_deadline(too_late, exit_detection::wait_for_detached_calls(&peers)).await;
        run_until_deadline(too_late, exit_detection::wait_until_idle(&peers)).await;
        // From now on, the stop may explain what the peers print.
        stopping().for_each(|peer| peer.record_end_request());
    }
}

/// Stops these peers according to their shutdown policies, and kills those that are not gone when
/// `too_late` completes.
async fn stop_together(peers: &[Peer], too_late: &mut StopDeadlineFuture<'_>) {
    let longest = peers
        .iter()
        .map(|peer| peer.current().identity.grace_period())
        .filter(|grace| *grace != UNLIMITED)
        .max();
    let deadline = Deadline::after(
        longest
            .unwrap_or_default()
            .saturating_add(SCOPE_END_TIMEOUT),
    );
    peers
        .iter()
        .for_each(|peer| peer.current().lifecycle.end_with_scope());
    if run_until_deadline(
        too_late,
        io_thread::within(deadline, wait_until_all_gone(peers)),
    )
    .await
    .flatten()
    .is_none()
    {
        peers
            .iter()
            .for_each(|peer| peer.current().lifecycle.abandon_with_scope());
        wait_until_all_gone(peers).await;
    }
}

/// Runs `work`, unless `too_late` completes first. In that case `too_late` is replaced, so that it
/// can be polled again.
pub(in crate::scope) async fn run_until_deadline<T>(
    too_late: &mut StopDeadlineFuture<'_>,
    work: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        biased;
        done = work => Some(done),
        () = &mut *too_late => {
            *too_late = Box::pin(std::future::ready(()));
            None
        }
    }
}

async fn wait_until_all_gone(peers: &[Peer]) {
    for peer in peers {
        peer.current().lifecycle.wait_gone().await;
    }
}

/// Concurrently removes the hosts that were created for these peers. Do not pass running peers,
/// which still need their hosts.
async fn remove_hosts(peers: impl Iterator<Item = Peer>) {
    let elsewhere = peers
        .map(|peer| peer.current())
        .filter(|peer| peer.identity.host_lease().is_some());
    let leaving: Vec<_> = elsewhere
        .map(|peer| io_thread::spawn(leaks::remove_host(peer)))
        .collect();
    for left in leaving {
        let _ = left.await; // If the task panicked, there is nothing left to wait for.
    }
}
