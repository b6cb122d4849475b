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
use crate::state::condition;
use crate::state::incarnation::Incarnation;

/// How long an ending scope waits for its linked peers to exit, in addition to the longest grace
/// period of their shutdown policies.
const SCOPE_END: Duration = Duration::from_secs(10);

/// A future that completes when the peers may take no more time to stop.
pub(in crate::scope) type TooLate<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

impl Scope {
    /// Removes the scope's directory if the test has passed. Returns the path if the directory is
    /// kept instead. The directory is never removed while a peer that outlives the scope needs it.
    /// Call this after the linked peers have ended.
    pub fn clear(&self, passed: bool) -> io::Result<Option<PathBuf>> {
        let own = &self.0.resources.priv_dir;
        if !self.is_needed() {
            return self.clear_now(passed);
        }
        if !passed {
            own.keep();
        }
        Ok(own.made().filter(|_| own.is_kept()))
    }

    /// Returns whether the scope's directory and ports are still needed. They are if a peer that
    /// outlives the scope is still running or can be restarted, or if another test may be using
    /// them.
    pub fn is_needed(&self) -> bool {
        !self.needed_peers().is_empty() || self.0.loans.outlast_test()
    }

    /// Returns the names of the peers that outlive the scope, and are still running or can be
    /// restarted.
    pub(in crate::scope) fn needed_peers(&self) -> Vec<Arc<str>> {
        let needed = self
            .0
            .peers
            .survivors()
            .into_iter()
            .filter(|peer| peer.is_held || !peer.current.life.is_down());
        needed
            .map(|peer| Arc::clone(&peer.current.identity.name))
            .collect()
    }

    /// Returns whether the scope may have files on other hosts.
    pub fn has_other_hosts(&self) -> bool {
        !self.0.peers.host_leases().is_empty()
    }

    /// Like [`clear`](Self::clear), but does not keep the directory for surviving peers.
    pub fn clear_now(&self, passed: bool) -> io::Result<Option<PathBuf>> {
        let cleaned = self.0.cleanups.run(passed);
        self.0.resources.ports.give_back();
        let own = &self.0.resources.priv_dir;
        let leases = self.0.peers.host_leases();
        // The path of the local directory is needed only to find the corresponding directories on
        // other hosts. Without such hosts, skip `plan`, which would needlessly choose a name for a
        // directory that has none yet.
        let here = if leases.is_empty() { None } else { own.plan() };
        let keeps = (!passed || own.is_kept()) && leases.iter().any(HostLease::has_own_dir);
        let there: Vec<_> = here
            .iter()
            .flat_map(|here| leases.iter().filter_map(|lease| lease.clear(here, keeps)))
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
        if self.is_needed() {
            Ok(())
        } else {
            self.0.cleanups.run(passed)
        }
    }

    /// Waits until the peers that have begun to exit are gone, so that all their crashes are
    /// recorded. In a test, this covers only the linked peers.
    pub async fn finish_crashes(&self) {
        for peer in self.0.peers.ending(!self.is_test()).await {
            peer.life.wait_gone().await;
        }
    }

    /// Stops the linked peers of these scopes, which end for the reason `why`. Without a reason,
    /// the executable is exiting, and all peers stop.
    pub(in crate::scope) async fn stop(
        scopes: &[&Self],
        why: Option<&str>,
        too_late: &mut TooLate<'_>,
    ) {
        Self::prepare_stop(scopes, why.is_none(), too_late).await;
        for scope in scopes {
            match why {
                Some(why) => scope.close(why).await,
                None => scope.incidents().begin_last_stop(),
            }
            // A peer may need another one in order to stop.
            for peer in scope.0.peers.all() {
                peer.current().undo_pause().await;
            }
        }
        let peers: Vec<_> = scopes
            .iter()
            .flat_map(|scope| scope.0.peers.with_starts(why.is_none()))
            .collect();
        peers
            .iter()
            .for_each(|(peer, _)| peer.handle.before_final_stop());
        for together in stop_order::steps(peers) {
            stop_together(&together, too_late).await;
        }
        for scope in scopes {
            // Any start that outlasts this deadline fails, because the scope has ended.
            unless_too_late(
                too_late,
                io_thread::within(Deadline::after(SCOPE_END), scope.0.peers.started()),
            )
            .await;
            leave_hosts(
                scope
                    .0
                    .peers
                    .all()
                    .into_iter()
                    .filter(|peer| peer.current().life.is_down()),
            )
            .await;
            scope.0.transcript.flush();
            if !scope.is_needed() {
                scope.0.resources.ports.give_back();
            }
        }
    }

    /// Refuses further starts, fails all waits, and heals the network.
    async fn close(&self, why: &str) {
        // If the scope is ended more than once, the first reason is kept.
        self.0
            .peers
            .close(|| drop(self.0.ended.set(why.to_owned())));
        self.0.mailboxes.close(&self.text_of_end());
        for node in self.0.peers.nodes() {
            let name = &node.identity.name;
            self.0
                .barriers
                .waits_of(name)
                .iter()
                .for_each(|_| self.incidents().break_wait(name));
        }
        self.0
            .barriers
            .close(&format!("{}: {why}", self.text_of_end()));
        self.network().heal_at_end().await;
    }

    /// Prepares one stop of the peers of these scopes. It lets the crashes that have begun run
    /// their course, so that the stop neither hides them nor takes the blame.
    async fn prepare_stop(scopes: &[&Self], with_survivors: bool, too_late: &mut TooLate<'_>) {
        // First ask which peers are exiting, and only then read the clock. The query skips peers
        // that are already down. If the clock were read first, a peer could go down between the two
        // steps. It would be missing from `ending` although it exited after `since`, so its crash
        // would be blamed on the end of the scope.
        let queries: Vec<_> = scopes
            .iter()
            .map(|scope| scope.0.peers.ending(with_survivors))
            .collect();
        let since = Instant::now();
        for (scope, ending) in scopes.iter().zip(queries) {
            // The end of the scope did not cause the crashes of the peers that were already
            // exiting, nor those of the peers that outlive it.
            let ending = unless_too_late(too_late, ending).await.unwrap_or_default();
            let spared = scope
                .0
                .peers
                .survivors()
                .into_iter()
                .filter(|_| !with_survivors);
            let spared = spared
                .map(|peer| peer.current)
                .inspect(|peer| scope.incidents().spare(&peer.identity.name));
            let others = ending.into_iter().chain(spared);
            scope.incidents().stop(
                since,
                others.map(|peer| Arc::clone(&peer.identity.name)).collect(),
            );
        }
        let stopping = || {
            scopes
                .iter()
                .flat_map(|scope| scope.0.peers.stopping(with_survivors))
        };
        let running: Vec<_> = stopping().collect();
        let peers: Vec<&Incarnation> = running.iter().map(Arc::as_ref).collect();
        unless_too_late(too_late, condition::await_unheard_work(&peers)).await;
        unless_too_late(too_late, condition::come_to_rest(&peers)).await;
        // From now on, the stop may explain what the peers print.
        stopping().for_each(|peer| peer.record_end_request());
    }
}

/// Stops these peers according to their shutdown policies, and kills those that are not gone when
/// `too_late` completes.
async fn stop_together(peers: &[Peer], too_late: &mut TooLate<'_>) {
    let longest = peers
        .iter()
        .map(|peer| peer.current().identity.grace())
        .filter(|grace| *grace != UNLIMITED)
        .max();
    let deadline = Deadline::after(longest.unwrap_or_default().saturating_add(SCOPE_END));
    peers
        .iter()
        .for_each(|peer| peer.current().life.end_with_scope());
    if unless_too_late(too_late, io_thread::within(deadline, all_gone(peers)))
        .await
        .flatten()
        .is_none()
    {
        peers
            .iter()
            .for_each(|peer| peer.current().life.abandon_with_scope());
        all_gone(peers).await;
    }
}

/// Runs `work`, unless `too_late` completes first. In that case `too_late` is replaced, so that it
/// can be polled again.
pub(in crate::scope) async fn unless_too_late<T>(
    too_late: &mut TooLate<'_>,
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

async fn all_gone(peers: &[Peer]) {
    for peer in peers {
        peer.current().life.wait_gone().await;
    }
}

/// Concurrently removes the hosts that were created for these peers. Do not pass running peers,
/// which still need their hosts.
async fn leave_hosts(peers: impl Iterator<Item = Peer>) {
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
