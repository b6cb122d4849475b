//! Ends the scope of a test: stops its peers, and releases its ports, its directory and its hosts.
//!
//! A stop has four steps. Each covers all scopes that end together:
//!
//! 1. The crashes that have begun run their course, and the peers become idle.
//! 2. The scopes close, which fails all waits in them, and paused peers resume.
//! 3. The peers stop in batches, in the reverse order of their starts.
//! 4. The children that have outlived them are killed, and their hosts and ports are released.
//!
//! The directory is cleaned up later, when the verdict is known.
//!
//! A peer that outlives its scope stops when the run ends. If a pool thread has started it and it
//! has no handle left, it stops when the tests that may use it have ended.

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
use crate::resources::DirectoryFate;
use crate::scope::end::cleanups::{CleanupMoment, CleanupVerdict};
use crate::scope::end::stop_order;
use crate::scope::peers::Survivors;
use crate::state::exit_detection;
use crate::state::incarnation::Incarnation;

/// How long an ending scope waits for its linked peers to exit, in addition to the longest grace
/// period of their shutdown policies.
const SCOPE_END_TIMEOUT: Duration = Duration::from_secs(10);

/// A future that completes when the peers may take no more time to stop.
pub(in crate::scope) type StopDeadlineFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

pub(in crate::scope) fn no_deadline() -> StopDeadlineFuture<'static> {
    Box::pin(std::future::pending())
}

/// Why the peers of a scope stop.
#[derive(Clone, Copy)]
pub(in crate::scope) enum StopCause<'a> {
    /// The scope ends for the reason `why`. Its survivors keep running.
    ScopeEnded { why: &'a str },
    /// The executable is exiting, so all peers stop.
    RunEnded,
}

impl Scope {
    /// Removes the scope's directory if the test has passed. Returns the path if the directory is
    /// kept instead. The directory is never removed while a peer that outlives the scope needs it.
    /// Call this after the linked peers have ended.
    pub fn clean_up_unless_needed(&self, verdict: CleanupVerdict) -> io::Result<Option<PathBuf>> {
        if !self.are_resources_needed() {
            return self.clean_up(verdict);
        }

        let directory = &self.0.resources.priv_dir;
        if verdict == CleanupVerdict::Failed {
            directory.keep();
        }
        match directory.created_path() {
            Some(path) if directory.is_kept() => Ok(Some(path)),
            _ => Ok(None),
        }
    }

    /// Returns whether the scope's directory and ports are still needed. They are if a peer that
    /// outlives the scope is still running or can be restarted, or if another test may be using
    /// them.
    pub fn are_resources_needed(&self) -> bool {
        !self.needed_survivor_names().is_empty() || self.0.plain_test.keeps_resources_until_exit()
    }

    /// Returns the names of the peers that outlive the scope, and are still running or can be
    /// restarted.
    pub(in crate::scope) fn needed_survivor_names(&self) -> Vec<Arc<str>> {
        let survivors = self.peers().survivors();
        survivors
            .into_iter()
            .filter(|peer| peer.has_outside_handle || !peer.incarnation.lifecycle.is_down())
            .map(|peer| Arc::clone(&peer.incarnation.identity.name))
            .collect()
    }

    /// Returns whether the scope may have files on other hosts.
    pub fn has_other_hosts(&self) -> bool {
        !self.peers().host_leases().is_empty()
    }

    /// Runs the cleanups, releases the ports, and removes the directories after a pass, even if a
    /// survivor needs them. Returns the path of a directory that is kept.
    pub fn clean_up(&self, verdict: CleanupVerdict) -> io::Result<Option<PathBuf>> {
        let has_passed = verdict == CleanupVerdict::Passed;
        let cleanups_result = self.0.end.cleanups.run(has_passed);
        self.0.resources.ports.release_all();

        let kept_remotely = self.clean_up_remote_directories(has_passed);
        let fate = if has_passed {
            DirectoryFate::Remove
        } else {
            DirectoryFate::Keep
        };
        let kept_locally = self.0.resources.end(fate)?;

        // The path of a kept directory takes precedence over the error of a cleanup.
        if let Some(path) = kept_locally.or(kept_remotely) {
            return Ok(Some(path));
        }
        cleanups_result?;
        Ok(None)
    }

    /// Removes or keeps the scope's directories on other hosts. Returns the location of the first
    /// one that is kept.
    fn clean_up_remote_directories(&self, has_passed: bool) -> Option<PathBuf> {
        let leases = self.peers().host_leases();
        if leases.is_empty() {
            // `planned_path` would needlessly choose a name for a directory that has none yet.
            return None;
        }

        // The directories on the hosts are named after the local one.
        let directory = &self.0.resources.priv_dir;
        let local_path = directory.planned_path()?;
        let is_local_one_kept = !has_passed || directory.is_kept();
        // The remote directories are worth keeping only if a peer has had its own directory there.
        let keep = is_local_one_kept && leases.iter().any(HostLease::has_own_dir);

        let mut first_kept = None;
        for lease in &leases {
            let location = lease.clean_up_directory(&local_path, keep);
            first_kept = first_kept.or(location);
        }
        first_kept
    }

    /// Calls `cleanup` when the scope is cleaned up. Its argument says whether the owner has
    /// passed.
    pub fn at_end(&self, cleanup: impl FnOnce(bool) + Send + 'static) {
        self.0
            .end
            .cleanups
            .add(Box::new(cleanup), CleanupMoment::EndInAnyOrder);
    }

    /// Whether a cleanup of `peer::at_result` has yet to run, and can wait for the result.
    pub fn can_await_result(&self) -> bool {
        self.0.end.cleanups.can_await_result()
    }

    /// Like [`Self::run_cleanups`] after a pass, but leaves those of `peer::at_result`.
    pub fn run_cleanups_before_result(&self) -> io::Result<()> {
        if self.are_resources_needed() {
            Ok(())
        } else {
            self.0.end.cleanups.run_before_result()
        }
    }

    /// Runs the cleanups, but leaves the directory. Does nothing while a surviving peer may need
    /// what the cleanups remove.
    pub fn run_cleanups(&self, verdict: CleanupVerdict) -> io::Result<()> {
        if self.are_resources_needed() {
            Ok(())
        } else {
            self.0.end.cleanups.run(verdict == CleanupVerdict::Passed)
        }
    }

    /// Waits until the peers that have begun to exit are gone, so that all their crashes are
    /// recorded. In a test, this covers only the linked peers.
    pub async fn wait_for_pending_crashes(&self) {
        let survivors = if self.is_test() {
            Survivors::Excluded
        } else {
            Survivors::Included
        };
        for peer in self.peers().find_exiting(survivors).await {
            peer.lifecycle.wait_gone().await;
        }
    }

    /// Takes the first step of the stop now, for a scope that ends only later. Whatever the linked
    /// peers do until then is judged as a part of their final stop.
    ///
    /// Does nothing while the drops of objects wait for a report. That step would send them, and it
    /// must cover their destructors, whose crashes are not those of a stop.
    pub async fn begin_final_stop(&self) {
        if self.0.body.delayed_drops.awaits_report() {
            return;
        }
        Self::begin_stop(&[self], Survivors::Excluded, &mut no_deadline()).await;
        self.0.end.mark_final_stop_begun();
    }

    /// Takes the first step of a stop.
    async fn begin_stop(
        scopes: &[&Self],
        survivors: Survivors,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        for scope in scopes {
            scope.send_delayed_drops();
            run_until_deadline(too_late, scope.0.body.delayed_drops.queue.finish()).await;
        }
        Self::record_stop(scopes, survivors, too_late).await;
        Self::let_peers_settle(scopes, survivors, too_late).await;
    }

    /// Stops the peers of these scopes, and kills those that are left when `too_late` completes.
    pub(in crate::scope) async fn stop_peers(
        scopes: &[&Self],
        cause: StopCause<'_>,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        let survivors = match cause {
            StopCause::ScopeEnded { .. } => Survivors::Excluded,
            StopCause::RunEnded => Survivors::Included,
        };
        let mut unprepared = scopes.to_vec();
        if survivors == Survivors::Excluded {
            // Do not repeat the first step after `begin_final_stop`, or a peer that is never idle
            // would be awaited twice. That call has not covered the survivors.
            unprepared.retain(|scope| !scope.0.end.has_begun_final_stop());
        }
        Self::begin_stop(&unprepared, survivors, too_late).await;

        for scope in scopes {
            match cause {
                StopCause::ScopeEnded { why } => scope.close(why).await,
                StopCause::RunEnded => scope.incidents().begin_last_stop(),
            }
            // A peer may need another one in order to stop.
            for peer in scope.peers().all() {
                peer.current().resume_if_paused().await;
            }
        }

        let peers: Vec<_> = scopes
            .iter()
            .flat_map(|scope| scope.peers().with_start_intervals(survivors))
            .collect();
        // A disk fault could keep a peer from stopping, and what a stopping peer reads from its
        // clock must not count as the effect of a clock fault.
        for (peer, _) in &peers {
            peer.handle.before_final_stop();
        }
        for batch in stop_order::group_into_batches(peers) {
            stop_together(&batch, too_late).await;
        }

        for scope in scopes {
            scope.release_after_stop(survivors, too_late).await;
        }
    }

    /// Waits for the starts in progress, and then releases the children, hosts and ports that no
    /// peer needs.
    async fn release_after_stop(
        &self,
        survivors: Survivors,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        // Any start that outlasts this deadline fails, because the scope has ended.
        let deadline = Deadline::after(SCOPE_END_TIMEOUT);
        let pending_starts = io_thread::within(deadline, self.peers().wait_for_pending_starts());
        run_until_deadline(too_late, pending_starts).await;

        let spared_peers = match survivors {
            Survivors::Excluded => self.needed_survivor_names(),
            Survivors::Included => Vec::new(),
        };
        self.0.processes.kept_children.end(&spared_peers).await;

        let peers = self.peers().all().into_iter();
        remove_hosts(peers.filter(|peer| peer.current().lifecycle.is_down())).await;

        self.0.transcript.flush();
        if !self.are_resources_needed() {
            self.0.resources.ports.release_all();
        }
    }

    /// Refuses further starts, fails all waits, and heals the network.
    async fn close(&self, why: &str) {
        self.peers().close(|| self.0.end.mark_ended(why));
        self.mailboxes().close(&self.ended_message());

        // A node may panic or fail because its wait at a barrier breaks. Record each such wait
        // first, so that this consequence is attributed to the end of the scope. The waits are
        // counted, because each can explain one panic or error.
        let barriers = self.barriers();
        for node in self.peers().running_nodes() {
            let name = &node.identity.name;
            for _wait in barriers.waits_of_node(name) {
                self.incidents().record_broken_wait(name);
            }
        }
        barriers.close(&format!("{}: {why}", self.ended_message()));

        self.network().heal_at_end().await;
    }

    /// Records when the stop begins, and which peers it does not affect. It lets the crashes that
    /// have begun run their course, so that the stop neither hides them nor takes the blame.
    async fn record_stop(
        scopes: &[&Self],
        survivors: Survivors,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        // First ask which peers are exiting, and only then read the clock. The query skips peers
        // that are already down. If the clock were read first, a peer could go down between the two
        // steps. The query would miss it although it exited after `stop_began_at`, so its crash
        // would be blamed on the end of the scope.
        let queries: Vec<_> = scopes
            .iter()
            .map(|scope| scope.peers().find_exiting(survivors))
            .collect();
        let stop_began_at = Instant::now();

        // What the peers have printed before the stop may still be unread.
        for scope in scopes {
            run_until_deadline(too_late, scope.catch_up_with_output()).await;
        }
        let output_read_at = Instant::now();

        for (scope, query) in scopes.iter().zip(queries) {
            // The end of the scope did not cause the crashes of the peers that were already
            // exiting, nor those of the peers that outlive it.
            let exiting = run_until_deadline(too_late, query).await;
            let mut unaffected = exiting.unwrap_or_default();
            if survivors == Survivors::Excluded {
                for survivor in scope.peers().survivors() {
                    let peer = survivor.incarnation;
                    scope.incidents().exempt_from_teardown(&peer.identity.name);
                    unaffected.push(peer);
                }
            }

            let names = unaffected
                .iter()
                .map(|peer| Arc::clone(&peer.identity.name));
            scope
                .incidents()
                .record_stop(stop_began_at, output_read_at, names.collect());
        }
    }

    /// Waits until the peers that will stop have finished their work, and then records that their
    /// end is requested.
    async fn let_peers_settle(
        scopes: &[&Self],
        survivors: Survivors,
        too_late: &mut StopDeadlineFuture<'_>,
    ) {
        let running: Vec<_> = scopes
            .iter()
            .flat_map(|scope| scope.peers().peers_to_stop(survivors))
            .collect();
        let peers: Vec<&Incarnation> = running.iter().map(Arc::as_ref).collect();
        run_until_deadline(too_late, exit_detection::wait_for_detached_calls(&peers)).await;
        run_until_deadline(too_late, exit_detection::wait_until_idle(&peers)).await;

        // From now on, the stop may explain what the peers print. The peers are listed again,
        // because they may have changed during the waits.
        for scope in scopes {
            for peer in scope.peers().peers_to_stop(survivors) {
                peer.record_end_request();
            }
        }
    }
}

/// Stops these peers according to their shutdown policies, and kills those that are not gone when
/// `too_late` completes.
async fn stop_together(peers: &[Peer], too_late: &mut StopDeadlineFuture<'_>) {
    let longest_grace = peers
        .iter()
        .map(|peer| peer.current().identity.grace_period())
        .filter(|grace| *grace != UNLIMITED)
        .max()
        .unwrap_or_default();
    let deadline = Deadline::after(longest_grace.saturating_add(SCOPE_END_TIMEOUT));

    for peer in peers {
        peer.current().lifecycle.end_with_scope();
    }
    let are_gone = run_until_deadline(too_late, wait_for_exits(peers, deadline)).await;

    if are_gone != Some(true) {
        for peer in peers {
            peer.current().lifecycle.abandon_with_scope();
        }
        wait_until_all_gone(peers).await;
    }
}

/// Returns whether all `peers` are gone by `deadline`. A core file postpones the deadline, because a
/// kill would hide its crash.
async fn wait_for_exits(peers: &[Peer], mut deadline: Deadline) -> bool {
    let is_writing_core = |peer: &Peer| peer.current().process.is_writing_core();
    let mut was_writing_core = false;
    loop {
        let gone = io_thread::within(deadline, wait_until_all_gone(peers)).await;
        if gone.is_some() {
            return true;
        }

        // The exit needs its full time after the end of the core file, too.
        let is_writing = peers.iter().any(is_writing_core);
        if !is_writing && !was_writing_core {
            return false;
        }
        was_writing_core = is_writing;
        deadline = Deadline::after(SCOPE_END_TIMEOUT);
    }
}

/// Runs `work`, and returns `None` if `too_late` completes first. A finished future must not be
/// polled again, so `too_late` is then replaced with one that is ready at once.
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
    let mut removals = Vec::new();
    for peer in peers {
        let incarnation = peer.current();
        if incarnation.identity.host_lease().is_some() {
            removals.push(io_thread::spawn(leaks::remove_host(incarnation)));
        }
    }

    for removal in removals {
        // If the task panicked, there is nothing left to wait for.
        let _ = removal.await;
    }
}
