//! Plays a schedule, and decides whether the run has failed.
//!
//! Three futures run side by side: the scheduler decides when each fault begins and ends, the
//! runner injects and heals the faults, and a watcher waits for a node to crash. A crash, a fault
//! that fails, or the end of the workload sets [`Player::stop`]. The scheduler is then dropped, and
//! the runner heals all faults at once. If the schedule has busy clients, a fourth future tells
//! them of the changes of the cluster.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::{DetailedKind, Error};
use peer_runtime::Warning;
use peer_runtime::facade::verdicts::{Incident, JudgedIncident, WarningMessage};
use tokio::sync::{mpsc, watch};

use super::coverage::FaultCoverage;
use super::invalid_fault::InvalidFault;
use super::nodes::cluster::Cluster;
use super::nodes::evidence::{FaultEvidence, nemesis_error};
use super::nodes::inject::Injector;
use super::nodes::roles::Roles;
use super::nodes::{changes, crashes};
use super::outages::OutageWatch;
use super::partial_outages::PartialOutageWatch;
use super::recovery::{Recovery, Stall};
use super::runner::FaultRunner;
use super::schedule::{Action, Schedule, Step, Target};
use super::scheduler::Scheduler;
use super::trial::{NemesisFailure, Plan, Trial};
use super::untested;
use crate::history::ClientTiming;

/// How many passes a repeated schedule may add until each of its faults has had an effect.
const MAX_EXTRA_PASSES: u32 = 10;

pub(super) struct Player<'a> {
    pub(super) cluster: Cluster,
    pub(super) roles: Roles<'a>,
    recovery: Recovery,
    pub(super) trial: Arc<Trial>,
    /// Set when the workload has ended, a node has crashed, or a fault has failed.
    pub(super) stop: watch::Sender<bool>,
}

/// How the runner and the scheduler have ended.
struct PlayOutcome {
    /// The first error in injecting or healing a fault.
    faults: Result<(), Error>,
    schedule: ScheduleEnd,
}

enum ScheduleEnd {
    Completed,
    Stalled(Stall),
    /// The run was stopped before the end of its schedule.
    Stopped,
}

impl<'a> Player<'a> {
    pub(super) fn new(cluster: Cluster, roles: Roles<'a>, recovery: Recovery) -> Self {
        Self {
            cluster,
            roles,
            trial: Arc::clone(&recovery.trial),
            recovery,
            stop: watch::channel(false).0,
        }
    }

    /// Returns an error with the reason if the step cannot run in this test.
    pub(super) fn check(&self, step: &Step) -> Result<(), InvalidFault> {
        if let Target::Role(name) = &step.target {
            if step.trigger.is_some() && name.eq_ignore_ascii_case("it") {
                return Err(InvalidFault::Rule(
                    "a trigger cannot aim at a role named `it`, which means the node of the event",
                ));
            }
            self.check_role(name)?;
        }
        for holder in &step.holders {
            self.check_role(&holder.role)?;
        }
        self.cluster.check(step)
    }

    fn check_role(&self, name: &str) -> Result<(), InvalidFault> {
        self.roles.finder(name).map(drop)
    }

    /// Plays the schedule until it ends or the run is stopped. All faults are healed when this
    /// returns.
    pub(super) async fn play(&self, plan: &Plan) -> Result<(), Error> {
        let is_repeated = self.trial.round().is_some() || plan.schedule.repeat.is_some();
        let tolerates_idle_faults = is_repeated || plan.schedule.allows_idle_faults;
        let injector = Injector::new(
            &self.cluster,
            &plan.schedule,
            tolerates_idle_faults,
            self.recovery.limit,
            &self.stop,
        );

        let has_played = watch::channel(false).0;
        let playing = async {
            let outcome = self.play_steps(plan, &injector).await;
            has_played.send_replace(true);
            outcome
        };
        let (crash, outcome, ()) = tokio::join!(
            self.watch_for_crash(&has_played),
            playing,
            Box::pin(self.watch_for_changes(&plan.schedule, &has_played)),
        );

        if let Some(crash) = &crash {
            self.trial.crash.get_or_init(|| crash.clone());
        }
        self.recovery.set_client_timing(ClientTiming::default());
        self.warn_of_vacant_roles(plan);

        // A run in which no fault has had an effect has tested nothing, so its warnings stay.
        if plan.schedule.allows_idle_faults && self.has_any_fault_had_effect() {
            untested::turn_idle_faults_into_notes(self.cluster.scope.incidents());
        }

        let evidence = injector.evidence.into_inner();
        self.judge(plan, outcome, crash, &evidence).await
    }

    fn has_any_fault_had_effect(&self) -> bool {
        // A delay of syncs counts as effective once it begins. Only the disk knows whether it has
        // met a sync.
        let warnings = self.cluster.scope.incidents().fault_warnings();
        let has_met_sync = untested::has_any_fault_met_sync(&warnings);
        self.trial.effective_injections().iter().any(|injection| {
            has_met_sync || !matches!(injection.played.action, Action::DelaySyncs(_))
        })
    }

    /// Returns the first incident of a node that fails the run, and stops the run. Returns `None`
    /// if there has been none when `has_played` is set.
    async fn watch_for_crash(&self, has_played: &watch::Sender<bool>) -> Option<JudgedIncident> {
        let until_played = || {
            let mut has_played = has_played.subscribe();
            async move { io_thread::wait_until_set(&mut has_played).await }
        };
        let crash =
            crashes::first_failure(&self.cluster.nodes, &self.cluster.scope, until_played).await;
        if crash.is_some() {
            self.stop.send_replace(true);
        }
        crash
    }

    /// Tells busy clients when a node restarts or a role moves, until `has_played` is set.
    async fn watch_for_changes(&self, schedule: &Schedule, has_played: &watch::Sender<bool>) {
        if !schedule.clients.is_busy() {
            return;
        }

        let notify = || self.trial.notify_cluster_changed();
        let watching_roles = async {
            // The functions of a custom fault may share a connection with a finder.
            let has_custom = schedule.steps.iter().any(|step| step.action.is_custom());
            let has_clients = !self.trial.histories.lock().is_empty();
            if has_clients && !has_custom {
                changes::watch_roles(&self.roles, has_played, notify).await;
            }
            io_thread::wait_until_set(&mut has_played.subscribe()).await;
        };
        tokio::select! {
            never = changes::watch_restarts(&self.cluster.nodes, notify) => match never {},
            () = watching_roles => {}
        }
    }

    /// Runs the scheduler and the runner, until the schedule is over and all faults are healed.
    async fn play_steps(&self, plan: &Plan, injector: &Injector<'_>) -> PlayOutcome {
        let schedule = &plan.schedule;
        let coverage = FaultCoverage::new(self.cluster.scope.incidents(), plan);
        let (request_sender, request_receiver) = mpsc::unbounded_channel();

        let runner = FaultRunner {
            steps: &schedule.steps,
            cluster: &self.cluster,
            roles: &self.roles,
            recovery: &self.recovery,
            trial: &self.trial,
            injector,
            coverage: &coverage,
            stop: &self.stop,
        };
        let scheduler = Scheduler {
            schedule,
            cluster: &self.cluster,
            roles: &self.roles,
            recovery: &self.recovery,
            outages: OutageWatch::new(&self.recovery),
            partial_outages: PartialOutageWatch::new(
                &self.recovery,
                &injector.board,
                &self.cluster.scope,
            ),
            board: &injector.board,
            evidence: &injector.evidence,
            requests: request_sender,
            deadline: Cell::new(Deadline::after(plan.time_limit)),
            round_log: self.trial.round().map(|round| &round.log),
            needs_another_pass: &|passes| self.review_passes(schedule, passes),
            recovered_gap: RefCell::default(),
            last_hit: RefCell::default(),
        };

        let scheduling = async {
            let mut stop = self.stop.subscribe();
            // The scheduler has many nested futures. Without the box, they would count towards the
            // compiler's `recursion_limit` in each test that awaits `Nemesis::run`.
            let running = Box::pin(scheduler.run());
            tokio::select! {
                biased;
                () = io_thread::wait_until_set(&mut stop) => ScheduleEnd::Stopped,
                result = running => match result {
                    Ok(()) => ScheduleEnd::Completed,
                    Err(stall) => ScheduleEnd::Stalled(stall),
                },
            }
        };
        let (faults, schedule) = tokio::join!(runner.run(request_receiver), scheduling);
        PlayOutcome { faults, schedule }
    }

    /// Withdraws the warnings that the passes so far have refuted, and returns whether the schedule
    /// needs another pass.
    fn review_passes(&self, schedule: &Schedule, passes: u32) -> bool {
        let Some(min_passes) = schedule.repeat else {
            return false;
        };

        let warnings = self.cluster.scope.incidents().fault_warnings();
        untested::withdraw_refuted(&warnings);
        if passes < min_passes {
            return true;
        }

        let may_add_pass = !self.trial.is_probe
            && passes < min_passes + MAX_EXTRA_PASSES
            && self.has_time_for_another_pass(passes);
        may_add_pass && untested::may_another_pass_refute(&warnings)
    }

    /// Whether one more pass is likely to end within three quarters of the test's time limit.
    fn has_time_for_another_pass(&self, passes: u32) -> bool {
        let Some(timetrap) = self.trial.timetrap else {
            return true;
        };
        let time_per_pass = self.cluster.scope.started_at().elapsed() / passes;
        time_per_pass * (passes + 1) < timetrap / 4 * 3
    }

    /// Warns of the roles that the default faults, a campaign or a regression test have looked for,
    /// but never found.
    fn warn_of_vacant_roles(&self, plan: &Plan) {
        let looked_up = self.roles.was_found.take();
        // In a fixed schedule without `repeat`, a line with `where` silently keeps its ranks.
        if !plan.is_drawn && plan.schedule.repeat.is_none() {
            return;
        }

        for (role, was_found) in looked_up {
            let is_assumed = plan
                .schedule
                .steps
                .iter()
                .flat_map(|step| &step.holders)
                .any(|holder| holder.role.eq_ignore_ascii_case(&role));
            if is_assumed || self.trial.round().is_some() {
                self.warn_unless(was_found, WarningMessage::RoleNotFound(role));
            }
        }
    }

    /// Raises a warning, and withdraws it at once if this run has disproved it. In a campaign, the
    /// withdrawn warning then refutes the same warning from other rounds.
    fn warn_unless(&self, is_disproved: bool, message: WarningMessage) {
        let warning = self.cluster.scope.incidents().raise_warning(message);
        if is_disproved {
            warning.withdraw();
        }
    }

    /// Returns the result of a run. If several things went wrong, it reports the most telling one.
    async fn judge(
        &self,
        plan: &Plan,
        outcome: PlayOutcome,
        crash: Option<JudgedIncident>,
        evidence: &FaultEvidence<'_>,
    ) -> Result<(), Error> {
        // If the crash made a restart fail, prefer the restart error, which has more detail. Only
        // the function that brings an object back can make a fault fail with a panic.
        let has_failed_restart = outcome
            .faults
            .as_ref()
            .is_err_and(|error| error.is_boot_failed() || error.is_panic());
        if let Some(crash) = crash
            && !has_failed_restart
        {
            return Err(evidence.with_files(self.explain_crash(&crash, evidence)));
        }
        if let Err(error) = outcome.faults {
            return Err(evidence.with_files(evidence.with_overlaps(error)));
        }

        match outcome.schedule {
            ScheduleEnd::Stalled(stall) => {
                self.record_failure(NemesisFailure::Stall);
                let nodes = &self.cluster.nodes;
                Err(self.recovery.explain_stall(stall, evidence, nodes).await)
            }
            ScheduleEnd::Stopped
                if evidence.describe_episode().is_none() && plan.schedule.has_timed_steps() =>
            {
                self.record_failure(NemesisFailure::TestedNothing);
                let what = "the workload ended before the first fault";
                let hint = "make the workload repeat its operations in a loop; the nemesis stops \
                            the workload when the run ends";
                Err(nemesis_error(DetailedKind::Returned, what).hint(hint))
            }
            ScheduleEnd::Stopped | ScheduleEnd::Completed => self
                .check_file_faults(evidence)
                .inspect_err(|_| self.record_failure(NemesisFailure::TestedNothing)),
        }
    }

    fn record_failure(&self, failure: NemesisFailure) {
        self.trial.nemesis_failure.get_or_init(|| failure);
    }

    /// Fails if the power losses or the damage to files have tested nothing.
    fn check_file_faults(&self, evidence: &FaultEvidence<'_>) -> Result<(), Error> {
        if let Some(losses) = evidence.power_losses
            && losses.had_files
        {
            self.warn_unless(losses.had_syncs, WarningMessage::NothingSynced);
        }

        // The first round of a campaign has made the checks below. A later round may have only a
        // few faults, which come before the nodes have written their files.
        if self.trial.later_round().is_some() {
            return Ok(());
        }

        if evidence
            .power_losses
            .is_some_and(|losses| !losses.had_files)
        {
            let what = "the power losses tested nothing: no node had a file in its directory";
            let hint = "keep the data in the working directory of each node, or choose \
                        `Fault::kill()`";
            return Err(nemesis_error(DetailedKind::Returned, what).hint(hint));
        }

        // In a shortened schedule, a fault may come before its file exists. The shrinker must not
        // take that for the failure that it is looking for.
        if self.trial.candidate.is_some() {
            return Ok(());
        }
        evidence.check_patterns()
    }

    /// Builds the error for an incident of a node that has ended the run.
    fn explain_crash(&self, crash: &JudgedIncident, evidence: &FaultEvidence<'_>) -> Error {
        let last_faults = match evidence.describe_episode() {
            Some(faults) => format!("\nthe nemesis had last injected {faults}"),
            None => String::new(),
        };

        let exit = match (&crash.incident, crash.warning_kind()) {
            (Incident::Exit(exit), None) if !exit.was_stopping() => exit,
            (_, warning_kind) => {
                let error = nemesis_error(DetailedKind::Returned, format!("{crash}{last_faults}"));
                return match warning_kind {
                    Some(kind) => error.hint(Warning::hint(&[kind])),
                    None => error,
                };
            }
        };

        let mut what = format!("`{}` went down by itself: {}", exit.node, exit.ending.exit);
        if let Some(step) = evidence.last_damage_of(&exit.node) {
            what += &format!(", after `{step}` had damaged one of its files");
        }
        what += &last_faults;

        let error = nemesis_error(DetailedKind::Returned, what);
        let suspect = evidence
            .episode_steps()
            .find(|step| self.is_custom_without_stops_node(step));
        match suspect {
            Some(step) => error.hint(format!(
                "if `{}` is meant to take its node down, add `.stops_node()` to it",
                step.action
            )),
            None => error,
        }
    }

    fn is_custom_without_stops_node(&self, step: &Step) -> bool {
        let Action::Custom(name) = &step.action else {
            return false;
        };
        let custom = self.cluster.custom_faults.named(name);
        custom.is_ok_and(|custom| !custom.stops_node)
    }
}
