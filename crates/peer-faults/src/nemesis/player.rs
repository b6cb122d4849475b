//! Plays a schedule: decides when each fault begins and ends, and which nodes it hits.
//!
//! The time of the schedule stands still while the player waits, for example for a restart. The faults in effect then
//! last longer, and so the overlaps stay as the schedule has them. But those faults may be the reason for the wait. So
//! each such wait has a limit, after which the player goes on or lets the faults end.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::{Error, ErrorKind};
use peer_runtime::api::incident::{Incident, Judged};
use peer_runtime::api::warning::Warning;
use peer_runtime::diag::caveat::Doubt;
use peer_runtime::origin::Peer;
use tokio::sync::{mpsc, watch};

use super::board::{Board, Stage};
use super::cluster::Cluster;
use super::coverage::Coverage;
use super::crashes;
use super::evidence::{Evidence, Losses, error};
use super::inject::Injector;
use super::recovery::{Recovery, Stall};
use super::schedule::{Action, Schedule, Step, Target};
use super::timeline::{self, Event};
use super::trial::{Played, Trial};

/// How long the schedule stands still during a fault for a restart, or for the function `begin` of a custom fault.
/// After that it goes on beside them.
const SETTLING: Duration = Duration::from_secs(2);
/// How long the faults in effect are extended for a fault that cannot begin yet, for example because its role is
/// vacant.
const EXTENSION: Duration = Duration::from_secs(5);

pub(super) struct Player<'a> {
    pub(super) cluster: Cluster,
    recovery: Recovery<'a>,
    pub(super) trial: Arc<Trial>,
    /// The lane of each step, if the schedule was drawn from several lanes.
    pub(super) lanes: Option<Vec<usize>>,
    /// Set when the workload has ended, a node has crashed, or a fault has failed.
    pub(super) stop: watch::Sender<bool>,
}

/// A fault that begins now.
struct Cue {
    index: usize,
    hit: Vec<Peer>,
    /// The faults during which it is to begin, and those that are really in effect.
    planned: BTreeSet<usize>,
    actual: BTreeSet<usize>,
}

impl<'a> Player<'a> {
    pub(super) fn new(cluster: Cluster, recovery: Recovery<'a>, trial: Arc<Trial>) -> Self {
        Self { cluster, recovery, trial, lanes: None, stop: watch::channel(false).0 }
    }

    /// Returns an error with the reason if the step cannot run in this test.
    pub(super) fn check(&self, step: &Step) -> Result<(), String> {
        if let Target::Role(name) = &step.target {
            self.recovery.finder(name).map(drop)?;
        }
        self.cluster.check(step)
    }

    /// Plays the schedule, until one of the nodes crashes. All faults are healed when it returns.
    pub(super) async fn play(&self, played: &Played) -> Result<(), Error> {
        let has_played = watch::channel(false).0;
        let is_over = || {
            let mut has_played = has_played.subscribe();
            async move { io_thread::is_set(&mut has_played).await }
        };
        let injector = Injector::new(&self.cluster, &played.schedule, self.recovery.limit, &self.stop);
        let crash = crashes::first_failure(&self.cluster.nodes, &self.cluster.scope, is_over);
        let (crash, (injected, conducted)) =
            tokio::join!(async { crash.await.inspect(|_| self.stop.send_modify(|stop| *stop = true)) }, async {
                (self.play_steps(played, &injector).await, has_played.send_replace(true)).0
            },);
        let evidence = injector.evidence.into_inner();
        let explained = |error| evidence.with_files(evidence.with_overlaps(error));
        match (crash, injected, conducted) {
            // If the crash made a restart fail, prefer the restart error, which has more detail.
            (_, Err(error), _) if error.is_boot_failed() => Err(explained(error)),
            (Some(crash), ..) => Err(evidence.with_files(self.crashed(&crash, &evidence))),
            (_, Err(error), _) => Err(explained(error)),
            (_, _, Some(Err(stall))) => Err(self.recovery.explain(stall, &evidence, &self.cluster.nodes).await),
            (_, _, None) if evidence.episode().is_none() && !played.schedule.steps.is_empty() => {
                Err(error(ErrorKind::Returned, "the workload ended before the first fault").hint(
                    "make the workload repeat its operations in a loop; \
                    the nemesis stops the workload when the run ends",
                ))
            }
            _ => self.check_effects(&evidence),
        }
    }

    /// Fails if the faults on files have tested nothing.
    fn check_effects(&self, evidence: &Evidence<'_>) -> Result<(), Error> {
        match evidence.losses {
            Some(Losses { had_files: false, .. }) => {
                let what = "the power losses tested nothing: no node had a file in its directory";
                let hint = "keep the data in the working directory of each node, or choose `Fault::kill()`";
                return Err(error(ErrorKind::Returned, what).hint(hint));
            }
            Some(Losses { had_syncs: false, .. }) => drop(self.cluster.scope.incidents().raise(Doubt::NothingSynced)),
            _ => {}
        }
        // A shortened schedule may come too early for its file. The shrinker must not take that for the same failure.
        if self.trial.candidate.is_some() { Ok(()) } else { evidence.check_patterns() }
    }

    /// Returns the first error of a fault, and the result of the schedule. The latter is `None` if the run was stopped.
    async fn play_steps(
        &self,
        Played { schedule, seed }: &Played,
        injector: &Injector<'_>,
    ) -> (Result<(), Error>, Option<Result<(), Stall>>) {
        let incidents = self.cluster.scope.incidents();
        let coverage = Coverage::new(incidents, &schedule.steps, seed.is_some(), self.lanes.as_deref());
        let (cues, inbox) = mpsc::unbounded_channel();
        let conducting = async {
            let mut stop = self.stop.subscribe();
            tokio::select! {
                biased;
                () = io_thread::is_set(&mut stop) => None,
                conducted = self.conduct(schedule, injector, cues) => Some(conducted),
            }
        };
        tokio::join!(self.run_faults(inbox, injector, &coverage), conducting)
    }

    /// Runs a fault for each cue, until no more cues come and all faults are healed. An error stops the run.
    async fn run_faults(
        &self,
        mut cues: mpsc::UnboundedReceiver<Cue>,
        injector: &Injector<'_>,
        coverage: &Coverage<'_>,
    ) -> Result<(), Error> {
        let run = async |Cue { index, hit, planned, actual }| {
            let result = injector.run(index, &hit, || coverage.ran(index, &planned, &actual)).await;
            if result.is_err() {
                self.stop.send_replace(true);
            }
            self.recovery.fault_ended();
            injector.board.remove(index);
            result
        };
        let (mut running, mut result): (Vec<Pin<Box<_>>>, _) = (Vec::new(), Ok(()));
        loop {
            tokio::select! {
                Some(cue) = cues.recv() => running.push(Box::pin(run(cue))),
                Some(ended) = io_thread::next(&mut running) => result = result.and(ended),
                else => return result,
            }
        }
    }

    /// Goes through the events of the schedule. A stall can occur only while no fault is on the board.
    async fn conduct(
        &self,
        schedule: &Schedule,
        Injector { board, evidence, .. }: &Injector<'_>,
        cues: mpsc::UnboundedSender<Cue>,
    ) -> Result<(), Stall> {
        // Without overlaps, a fault times itself, and the board is empty again when it is healed.
        let (mut during, has_overlaps) = (BTreeSet::new(), schedule.has_overlaps());
        for (wait, event) in timeline::events(schedule) {
            if during.is_empty() {
                board.until_empty().await;
                self.recovery.progress(wait).await?;
            } else if has_overlaps {
                io_thread::sleep(wait).await;
            }
            match event {
                Event::End(index) => {
                    during.remove(&index);
                    board.change(index, |entry| entry.is_released = true);
                }
                Event::Begin(index) => {
                    let step = &schedule.steps[index];
                    let is_custom = matches!(step.action, Action::Custom(_));
                    let hit = self.make_way(board, &during, is_custom, &step.target).await?;
                    self.trial.injected.lock().push(self.cluster.scope.since().elapsed());
                    evidence.borrow_mut().began(index, during.is_empty());
                    let cue = Cue { index, hit, planned: during.clone(), actual: board.read(|it| it.in_effect()) };
                    board.add(index, is_custom);
                    // The send cannot fail, because `run_faults` receives until `cues` is dropped.
                    let _ = cues.send(cue);
                    let is_limited = is_custom && !during.is_empty();
                    let limit = if is_limited { self.patience(SETTLING) } else { Deadline::at(None) };
                    let begun = board.until(|it| it.0.get(&index).is_none_or(|entry| entry.stage > Stage::Beginning));
                    io_thread::within(limit, begun).await;
                    during.insert(index);
                }
            }
        }
        board.until_empty().await;
        let (healed, last_faults) = (Instant::now(), evidence.borrow().episode());
        self.recovery.progress(schedule.rest).await?;
        if let Some(faults) = last_faults {
            self.recovery.doubt_silent_clients(healed, &faults).await;
        }
        Ok(())
    }

    /// Waits until a fault can begin during the faults `during`, and returns the nodes that it hits.
    async fn make_way(
        &self,
        board: &Board,
        during: &BTreeSet<usize>,
        is_custom: bool,
        target: &Target,
    ) -> Result<Vec<Peer>, Stall> {
        let settled = board.until(|faults| faults.lingering(during).all(|entry| entry.is_overdue));
        io_thread::within(self.patience(SETTLING), settled).await;
        board.change_all(|index, entry| entry.is_overdue = !during.contains(&index));
        let mut aimed = pin!(async {
            board.until(|faults| faults.admit(during, is_custom)).await;
            let nodes = &self.cluster.nodes;
            Ok(match target {
                Target::All => nodes.clone(),
                Target::Ranks(ranks) => ranks.iter().map(|rank| nodes[*rank].clone()).collect(),
                Target::Role(role) => vec![self.recovery.holder(role, board.until_empty()).await?],
            })
        });
        if let Some(hit) = io_thread::within(self.patience(EXTENSION), &mut aimed).await {
            return hit;
        }
        board.change_all(|_, entry| entry.is_released = true);
        aimed.await
    }

    fn patience(&self, limit: Duration) -> Deadline {
        Deadline::after(limit.min(self.recovery.limit))
    }

    fn crashed(&self, failure: &Judged, evidence: &Evidence<'_>) -> Error {
        let last = evidence.episode().map(|faults| format!("\nthe nemesis had last injected {faults}"));
        let (name, reason) = match (&failure.incident, failure.kind()) {
            (Incident::Exit(exit), None) if !exit.was_stopping() => (&exit.node, &exit.ending.exit),
            (_, kind) => {
                let error = error(ErrorKind::Returned, format!("{failure}{}", last.unwrap_or_default()));
                return kind.into_iter().fold(error, |error, kind| error.hint(Warning::hint(&[kind])));
            }
        };
        let damage = evidence.last_damage_of(name).map(|step| format!(", after `{step}` had damaged one of its files"));
        let what =
            format!("`{name}` went down by itself: {reason}{}", String::from_iter(damage.into_iter().chain(last)));
        let keeps_node = |step: &Step| match &step.action {
            Action::Custom(name) => self.cluster.customs.named(name).is_ok_and(|custom| !custom.stops_node),
            _ => false,
        };
        match evidence.episode_steps().find(|step| keeps_node(step)) {
            Some(step) => error(ErrorKind::Returned, what)
                .hint(format!("if `{}` is meant to take its node down, add `.stops_node()` to it", step.action)),
            None => error(ErrorKind::Returned, what),
        }
    }
}
