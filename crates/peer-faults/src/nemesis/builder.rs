//! The nemesis that a test configures and runs.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Range;
use std::panic::Location;
use std::pin::pin;
use std::time::Duration;

use peer_base::util::setting;
use peer_node::diag::error::{Error, ErrorKind};
use peer_node::diag::failure::{Failure, Result};
use peer_runtime::api::look::Look;
use peer_runtime::api::observation::Poller;
use peer_runtime::origin::Peer;
use peer_runtime::scope;

use super::cluster::Cluster;
use super::custom::Customs;
use super::evidence::error;
use super::fault::Fault;
use super::menu::Menu;
use super::player::Player;
use super::recovery::{Finder, Recovery};
use super::trial::{Played, Trial, fresh_seed};
use super::{file, settings};
use crate::network::Net;

const LASTING: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(3);
const GAPS: Range<Duration> = Duration::from_millis(500)..Duration::from_millis(1500);
const RECOVERY: Duration = Duration::from_secs(30);

/// Injects faults while a workload runs. It heals each fault before the next begins, unless [`beside`](Self::beside)
/// adds faults that overlap. A test can run only one nemesis.
///
/// Needs the feature `faults`.
///
/// | variable | effect |
/// |---|---|
/// | `PEER_SEED=7` | draws the same schedule again; this does not repeat the run, which also depends on timing |
/// | `PEER_NEMESIS=schedule.txt` | replays the schedule from a bundle |
/// | `PEER_SHRINK=10m` | after a failure, searches this long for a shorter schedule that also fails |
///
/// ```no_run
/// use peer::nemesis::{Fault, Nemesis};
/// use peer::prelude::*;
/// # async fn find_leader(nodes: &Nodes) -> Option<&Peer> { nodes.first() }
/// # async fn workload(nodes: &Nodes) -> peer::Result { Ok(()) }
///
/// #[peer_test(nodes = 5, network, disks, strict, timetrap = "2m")]
/// async fn survives(nodes: Nodes) -> peer::Result {
///     Nemesis::new(&nodes)
///         .role("leader", || find_leader(&nodes))
///         .faults([Fault::isolate().of("leader"), Fault::partition(), Fault::pause(), Fault::power_off()])
///         .lasting(Duration::from_secs(2)..Duration::from_secs(4))
///         .run(Duration::from_secs(30), workload(&nodes))
///         .await
/// }
/// # fn main() {}
/// ```
///
/// # A run
///
/// With one lane, the nemesis repeats these steps:
///
/// 1. It waits for a [gap](Self::gaps).
/// 2. If [`History::clients`](crate::history::History::clients) runs, it waits until 20 operations have succeeded since
///    the last fault.
/// 3. It looks up the [role](Self::role), if the fault has one.
/// 4. It injects the fault, and lets it [last](Self::lasting).
/// 5. It heals the fault, and restarts the nodes that it has killed.
///
/// After the last fault, it repeats steps 1 and 2, and drops the workload. If only some clients still fail then, the
/// test prints a warning for each of them.
///
/// # Repeating a failure
///
/// The report has the seed and a command that replays the schedule. Add your own variables and cargo flags, such as
/// `--features`, to that command.
///
/// With `PEER_SHRINK`, a test that fails runs again with fewer faults. Each run has fresh nodes and its own time limit,
/// and prints a line. The nodes of a group are not replaced.
///
/// 1. The search tries the empty schedule, since some bugs need no fault.
/// 2. It tries the last faults before the wrong reply, and then leaves out ever smaller parts, down to single faults.
///    The remaining faults keep their overlaps.
/// 3. It runs the result up to ten times, and reports how often it failed.
///
/// Each candidate has three tries, and must fail at the same line with the same verdict. The bundle is that of the
/// first failure, with the result as `shrunk.txt`.
#[must_use = "a nemesis does nothing until `run` is awaited"]
pub struct Nemesis<'a> {
    nodes: Vec<Peer>,
    roles: Vec<(String, Finder<'a>)>,
    faults: Option<Vec<Fault>>,
    other_lanes: Vec<Vec<Fault>>,
    lasting: Range<Duration>,
    gaps: Range<Duration>,
    recovery: Duration,
    seed: Option<u64>,
    schedule: Option<String>,
}

impl<'a> Nemesis<'a> {
    /// Creates a nemesis for these nodes. A schedule refers to a node by its rank, which is its index in `nodes`.
    pub fn new(nodes: &[Peer]) -> Self {
        let (nodes, roles) = (nodes.to_vec(), Vec::new());
        Self {
            nodes,
            roles,
            faults: None,
            other_lanes: Vec::new(),
            lasting: LASTING,
            gaps: GAPS,
            recovery: RECOVERY,
            seed: None,
            schedule: None,
        }
    }

    /// Defines a role, such as "leader", that [`Fault::of`] can target. Before each fault on that role, the nemesis
    /// calls `find` repeatedly until it returns a node in `Some` or `Ok`.
    pub fn role<F>(mut self, name: &str, find: impl Fn() -> F + 'a) -> Self
    where
        F: Future<Output: Look<Found: Borrow<Peer>>> + 'a,
    {
        let finder: Finder<'a> = Box::new(move || {
            let found = find();
            Box::pin(async { found.await.found().map(|node| node.borrow().clone()) })
        });
        self.roles.push((name.to_owned(), finder));
        self
    }

    /// Adds faults to inject. Each round runs every listed fault once, in random order, so list a fault twice to get it
    /// twice as often.
    ///
    /// If this method is never called, the faults are a kill and a pause. A test with `network` also gets a partition,
    /// and a test with `disks` also gets a power loss on all nodes.
    pub fn faults(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.faults.get_or_insert_default().extend(faults);
        self
    }

    /// Adds a *lane*: faults that take turns among themselves, and overlap the faults of the other lanes.
    /// [`faults`](Self::faults) is the first lane, and each call of this method adds another.
    ///
    /// Several faults can hit one node. It then comes back when the last of them ends. The nemesis requires progress
    /// of the clients only while no fault is in effect. A test that passes prints a line for each lane that never
    /// overlapped another.
    ///
    /// ```no_run
    /// # use peer::{nemesis::{Fault, Nemesis}, prelude::*};
    /// # fn example(nodes: &Nodes) -> Nemesis<'_> {
    /// Nemesis::new(nodes).faults([Fault::partition(), Fault::ring()]).beside([Fault::kill(), Fault::pause()])
    /// # }
    /// ```
    ///
    /// Each lane has its own gaps. Lanes with equal timing can stay in step, so give a fault that should fall inside
    /// another a shorter [`lasting`](Fault::lasting).
    ///
    /// # Overlapping faults
    ///
    /// | situation | what happens |
    /// |---|---|
    /// | A node is killed during a pause. | It stays down until both faults have ended. |
    /// | A node restarts during a fault. | Its time limit `wait_boot` starts again once no fault is in effect. |
    /// | A node exits during that boot. | It has crashed. |
    /// | An `each` function fails during a fault. | It runs again after the fault. |
    /// | A restart still runs when the next fault is due. | The fault waits up to 2 s, and may then hit the boot. |
    /// | `begin` of a custom fault still runs. | The other faults last up to 2 s longer, and then go on beside it. |
    /// | A role is vacant during a fault. | The faults last up to 5 s longer, and end. The wait for the role goes on. |
    ///
    /// While the nemesis waits, the faults in effect last longer. So within these limits, a slow machine usually gets
    /// the same overlaps as a fast one.
    pub fn beside(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.other_lanes.push(faults.into_iter().collect());
        self
    }

    /// Sets how long each fault lasts. The default is 1 s to 3 s. To depose a leader, a fault must last longer than the
    /// election time-out.
    pub fn lasting(self, lasting: Range<Duration>) -> Self {
        Self { lasting, ..self }
    }

    /// Sets the time between two faults of a lane. The default is 0.5 s to 1.5 s.
    ///
    /// While [`History::clients`](crate::history::History::clients) runs, each time without any fault is extended until
    /// 20 operations have succeeded. If the clients try to change the state, one change must succeed.
    pub fn gaps(self, gaps: Range<Duration>) -> Self {
        Self { gaps, ..self }
    }

    /// Sets how long the nemesis waits for the cluster to recover between faults: for client operations to succeed, and
    /// for a node to take a targeted role. It also limits each function of a [custom fault](Fault::custom). The default
    /// is 30 s.
    pub fn recovery(self, recovery: Duration) -> Self {
        Self { recovery, ..self }
    }

    /// Sets the seed of the schedule, which is random by default. `PEER_SEED` overrides it. Unlike that variable, this
    /// method leaves the network's losses random.
    pub fn seed(self, seed: u64) -> Self {
        Self { seed: Some(seed), ..self }
    }

    /// Plays a fixed schedule, given as the text of a schedule file, such as `include_str!("shrunk.txt")`.
    /// `PEER_NEMESIS` overrides it.
    ///
    /// The schedule replaces the configured faults, their timing, the seed, and the duration of the run. It can
    /// name the [custom faults](Fault::custom) among the configured ones.
    ///
    /// A test that passes prints a warning for each overlap of the schedule that did not happen.
    pub fn schedule(self, text: impl Into<String>) -> Self {
        Self { schedule: Some(text.into()), ..self }
    }

    /// Runs `workload` while injecting the faults. Drops `workload` after the fault-free gap that follows the last
    /// fault. All faults are healed by then.
    ///
    /// The faults and gaps add up to `duration`. They take longer if `duration` is too short to run each fault once.
    /// Restarts and recovery take additional time, so leave room in the `timetrap`.
    ///
    /// If the workload ends before the schedule does, the nemesis heals all faults and returns. A test that then
    /// passes prints a line for each fault that never ran.
    ///
    /// The workload may stop, kill and restart nodes itself. A node may also exit with status 0, which is a warning
    /// unless the workload reads that status. While a node is down for one of these reasons, the nemesis injects no
    /// fault into its process or its disk. It restarts only the nodes that its own faults have taken down.
    ///
    /// An error names the last faults, and the files that they lost or damaged. If the cluster has stalled, the nemesis
    /// also checks the history up to that point.
    ///
    /// # Errors
    /// - The workload failed, or it ended before the first fault.
    /// - A node of the nemesis crashed (even if the test observed the crash), or failed to restart.
    /// - In strict mode, a node of the nemesis caused a [warning](peer_runtime::Warning), for example with a panic.
    /// - No operation or no change succeeded, or no node had the targeted role, within the
    ///   [`recovery`](Self::recovery) time.
    /// - Power losses were injected, but none of them found a file in a node's directory.
    /// - A function of a custom fault failed or hung, or the pattern of a file fault never matched.
    /// - This test cannot inject one of the faults, the schedule is malformed, or an environment variable is invalid.
    ///   In these cases nothing runs.
    #[track_caller]
    pub fn run(self, duration: Duration, workload: impl Future<Output = Result>) -> impl Future<Output = Result> {
        let caller = Location::caller();
        let failure = move |error: Error| Failure::from(error).located(caller);
        async move {
            let (player, played) = self.prepare(duration).map_err(|why| failure(error(ErrorKind::BadOption, why)))?;
            let mut playing = pin!(Poller::Library.runs(player.play(player.trial.played.get_or_init(|| played))));
            tokio::select! {
                // Poll the workload first, so that its clients start before the player checks their progress.
                biased;
                worked = workload => {
                    player.stop.send_replace(true);
                    let played = playing.await;
                    worked.and_then(|()| played.map_err(failure))
                }
                played = &mut playing => played.map_err(failure),
            }
        }
    }

    fn prepare(mut self, duration: Duration) -> Result<(Player<'a>, Played), String> {
        settings::shrink_limit()?;
        let scope = scope::scope();
        let trial = Trial::for_nemesis(&scope).ok_or(
            "a test runs one nemesis only, so that its faults can be replayed; for more runs, set `repeat` on the test",
        )?;
        if self.nodes.is_empty() {
            return Err("no nodes were passed to `Nemesis::new`".into());
        }
        let customs = Customs::of(self.faults.iter().chain(&self.other_lanes).flatten().filter_map(Fault::definition))?;
        let cluster = Cluster { nodes: self.nodes.clone(), scope, net: Net::current(), customs };
        let recovery = Recovery { roles: std::mem::take(&mut self.roles), limit: self.recovery, trial: trial.clone() };
        let mut player = Player::new(cluster, recovery, trial);
        let (played, lanes) = self.choose(&player, duration)?;
        player.lanes = lanes;
        Ok((player, played))
    }

    /// Returns the schedule. If it is drawn from several lanes, also returns the lane of each step.
    fn choose(self, player: &Player<'_>, duration: Duration) -> Result<(Played, Option<Vec<usize>>), String> {
        let check = |step: &_| player.check(step);
        let schedule = if let Some(candidate) = &player.trial.candidate {
            candidate.clone()
        } else if let Some((path, text)) = settings::replayed()? {
            file::parse(&text, check).map_err(|why| format!("the schedule `{}`, {why}", path.display()))?
        } else if let Some(text) = &self.schedule {
            file::parse(text, check).map_err(|why| format!("the schedule, {why}"))?
        } else {
            let seed = setting::seed()?.or(self.seed).or(player.trial.seed.get().copied()).unwrap_or_else(fresh_seed);
            player.trial.seed.get_or_init(|| seed);
            let faults = self.faults.unwrap_or_else(|| default_faults(&player.cluster));
            let lanes = [faults].into_iter().chain(self.other_lanes).collect();
            let menu = Menu { lanes, lasting: self.lasting, gaps: self.gaps, nodes: self.nodes.len() };
            let (schedule, lanes) = menu.draw(seed, duration, check)?;
            return Ok((Played { schedule, seed: Some(seed) }, (menu.lanes.len() > 1).then_some(lanes)));
        };
        Ok((Played { schedule, seed: None }, None))
    }
}

fn default_faults(cluster: &Cluster) -> Vec<Fault> {
    let mut faults = vec![Fault::kill(), Fault::pause()];
    faults.extend((cluster.net.is_some() && cluster.nodes.len() > 1).then(Fault::partition));
    faults.extend(cluster.has_disks().then(|| Fault::power_off().of_all()));
    faults
}

impl fmt::Debug for Nemesis<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Nemesis")
            .field("nodes", &self.nodes)
            .field("faults", &self.faults)
            .field("beside", &self.other_lanes)
            .finish_non_exhaustive()
    }
}
