//! Plays a schedule. For each fault, it waits until the cluster makes progress, selects the target nodes, and injects
//! the fault.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::{io_thread, timeouts};
use peer_node::diag::error::{Error, ErrorKind};
use tokio::sync::watch;

use super::crashes;
use super::inject::{Cluster, Losses};
use super::schedule::{Step, Target, is_role};
use super::trial::{Played, Trial};
use crate::diag::caveat::Doubt;
use crate::origin::Peer;
use crate::scope::eventually;

/// How many operations of each history must succeed between two faults.
const PROGRESS: usize = 20;

/// Makes one attempt to find the node with a role.
pub(super) type Finder<'a> = Box<dyn Fn() -> Pin<Box<dyn Future<Output = Result<Peer, String>> + 'a>> + 'a>;

pub(super) struct Player<'a> {
    pub(super) cluster: Cluster,
    pub(super) roles: Vec<(String, Finder<'a>)>,
    pub(super) recovery: Duration,
    pub(super) trial: Arc<Trial>,
    /// Set when the workload has ended, or a node has crashed.
    pub(super) stop: watch::Sender<bool>,
}

pub(super) fn error(kind: ErrorKind, what: impl Into<String>) -> Error {
    Error::new(kind, "the nemesis", what)
}

impl<'a> Player<'a> {
    /// Returns an error with the reason if the step cannot run in this test.
    pub(super) fn check(&self, step: &Step) -> Result<(), String> {
        if let Target::Role(name) = &step.target {
            self.finder(name).map(drop)?;
        }
        self.cluster.check(step)
    }

    fn finder(&self, role: &str) -> Result<&Finder<'a>, String> {
        if !is_role(role) {
            return Err(format!(
                "`{role}` cannot be a role: use one word that begins with a letter, but not `all` or `for`"
            ));
        }
        let found = self.roles.iter().rfind(|(name, _)| name.eq_ignore_ascii_case(role));
        found.map(|(_, finder)| finder).ok_or_else(|| format!("there is no role `{role}`; add `.role(\"{role}\", ..)`"))
    }

    /// Plays the schedule, until one of the nodes crashes.
    pub(super) async fn play(&self, played: &Played) -> Result<(), Error> {
        let has_played = watch::channel(false).0;
        let is_over = || {
            let mut has_played = has_played.subscribe();
            async move { io_thread::is_set(&mut has_played).await }
        };
        let crash = crashes::first_crash(&self.cluster.nodes, &self.cluster.scope, is_over);
        let (crash, result) =
            tokio::join!(async { crash.await.inspect(|_| self.stop.send_modify(|stop| *stop = true)) }, async {
                (self.play_steps(played).await, has_played.send_replace(true)).0
            },);
        // If the crash made a restart fail, prefer the restart error, which has more detail.
        if let Some((name, reason)) = crash.filter(|_| !result.as_ref().is_err_and(Error::is_boot_failed)) {
            return Err(error(ErrorKind::Returned, format!("`{name}` went down by itself: {reason}")));
        }
        result.and_then(|()| self.check_losses())
    }

    fn check_losses(&self) -> Result<(), Error> {
        match *self.cluster.losses.lock() {
            Some(Losses { had_files: false, .. }) => {
                let what = "the power losses tested nothing: no node had a file in its directory";
                let hint = "keep the data in the working directory of each node, or choose `Fault::kill()`";
                return Err(error(ErrorKind::Returned, what).hint(hint));
            }
            Some(Losses { had_syncs: false, .. }) => drop(self.cluster.scope.caveats().raise(Doubt::NothingSynced)),
            _ => {}
        }
        Ok(())
    }

    async fn play_steps(&self, Played { schedule, seed }: &Played) -> Result<(), Error> {
        // Register a "fault never ran" warning for each fault in advance. In a generated schedule, all steps that come
        // from the same configured fault share one warning. In a schedule file, each step has its own warning.
        let raise = |fault| self.cluster.scope.caveats().raise(Doubt::FaultNotRun(fault));
        let mut listed = HashMap::new();
        let caveat_of = |step: &Step| match seed {
            Some(_) => listed.entry(step.fault()).or_insert_with(|| raise(step.fault())).clone(),
            None => raise(step.to_string()),
        };
        let caveats: Vec<_> = schedule.steps.iter().map(caveat_of).collect();
        let mut last = None;
        for (step, not_run) in schedule.steps.iter().zip(caveats) {
            let aimed = self.unless_stopped(async {
                self.wait(step.wait, last).await?;
                self.aim(&step.target, last).await
            });
            let Some(hit) = aimed.await.transpose()? else {
                let early = || error(ErrorKind::Returned, "the workload ended before the first fault");
                return last.map(drop).ok_or_else(|| {
                    early().hint(
                        "make the workload repeat its operations in a loop; \
                    the nemesis stops the workload when the run ends",
                    )
                });
            };
            self.trial.injected.lock().push(self.cluster.scope.since().elapsed());
            if self.cluster.inject(step, &hit, self.unless_stopped(io_thread::sleep(step.lasting))).await? {
                not_run.withdraw();
            }
            last = Some(step);
        }
        self.unless_stopped(self.wait(schedule.rest, last)).await.unwrap_or(Ok(()))
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut stop = self.stop.subscribe();
        tokio::select! {
            biased;
            () = io_thread::is_set(&mut stop) => None,
            done = work => Some(done),
        }
    }

    /// Waits for `time`, and then until the clients have made progress. This ensures that every fault hits a working
    /// cluster, even on a slow machine.
    async fn wait(&self, time: Duration, last: Option<&Step>) -> Result<(), Error> {
        let histories = self.trial.histories.lock().clone();
        let before: Vec<_> = histories.iter().filter_map(|history| Some((history, history.progress()?))).collect();
        io_thread::sleep(time).await;
        for (history, before) in before {
            let has_gained = |count| history.progress().is_none_or(|now| now >= before + count);
            // Wait for `PROGRESS` successful operations. If that wait times out, accept a single success, because a
            // workload may be slow by design.
            if eventually(self.recovery, async || has_gained(PROGRESS)).await.is_err() && !has_gained(1) {
                return Err(self.not_recovered("no operation succeeded", last, history.last_error()));
            }
        }
        Ok(())
    }

    async fn aim(&self, target: &Target, last: Option<&Step>) -> Result<Vec<Peer>, Error> {
        let role = match target {
            Target::All => return Ok(self.cluster.nodes.clone()),
            Target::Ranks(ranks) => return Ok(ranks.iter().map(|rank| self.cluster.nodes[*rank].clone()).collect()),
            Target::Role(role) => role,
        };
        let finder = self.finder(role).map_err(|why| error(ErrorKind::BadOption, why))?;
        let problem = std::cell::Cell::new(None);
        let find = async || finder().await.inspect_err(|why| problem.set(Some(why.clone())));
        let found = eventually(self.recovery, find).await.map(|node| vec![node]);
        found.map_err(|_| self.not_recovered(&format!("no node had the role `{role}`"), last, problem.take()))
    }

    fn not_recovered(&self, what: &str, last: Option<&Step>, problem: Option<String>) -> Error {
        let when = last.map_or_else(|| "before the first fault".to_owned(), |step| format!("after `{step}` had ended"));
        let problem = problem.map(|problem| format!("\nthe last attempt: {problem}")).unwrap_or_default();
        error(ErrorKind::Timeout, format!("{what} within {}, {when}{problem}", timeouts::display(self.recovery)))
            .hint("if the cluster needs more time, raise `Nemesis::recovery`")
    }
}
