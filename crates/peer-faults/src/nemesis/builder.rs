//! The nemesis that a test configures and runs.

use std::borrow::Borrow;
use std::fmt;
use std::mem;
use std::ops::Range;
use std::panic::Location;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use peer_base::util::{setting, variables};
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::diag::failure::{Failure, Result};
use peer_runtime::facade::scope::{self, Scope};
use peer_runtime::facade::verdicts::{IncidentPolicy, PollingCode};
use peer_runtime::{Look, Peer, Warning};

use super::custom::CustomFaults;
use super::drawing::combination::{self, DrawnRound, MIN_TIME_LIMIT, TestSettings};
use super::drawing::defaults;
use super::drawing::spec::ScheduleSpec;
use super::drawing::variation::{self, Additions};
use super::fault::Fault;
use super::invalid_fault::InvalidFault;
use super::nodes::cluster::Cluster;
use super::nodes::evidence::nemesis_error;
use super::nodes::roles::{RoleFinder, Roles};
use super::player::Player;
use super::recovery::{DEFAULT_PROGRESS, Recovery};
use super::schedule::{Action, Schedule, Step};
use super::trial::{Plan, Trial, default_seed};
use super::{file, settings};
use crate::network::Net;
use crate::seed::SeedVersion;

/// How long the cluster may take to recover, unless the test sets another time.
const DEFAULT_RECOVERY: Duration = Duration::from_secs(30);

/// Injects faults while a workload runs. It heals each fault before the next begins, unless
/// [`beside`](Self::beside) adds faults that overlap. A test can run only one nemesis.
///
/// Needs the feature `faults`.
///
/// | variable | effect |
/// |---|---|
/// | `PEER_SEED=7` | draws the same schedule again; this does not repeat the run, which also depends on timing |
/// | `PEER_NEMESIS=played.txt` | replays a schedule from a bundle |
/// | `PEER_SHRINK=10m` | after a failure, searches this long for a shorter schedule that also fails |
/// | `PEER_CAMPAIGN=30m` | runs the test in [varied rounds](#campaigns) for this long |
///
/// ```test_harness,no_run
/// use peer::nemesis::{Fault, Nemesis};
/// use peer::prelude::*;
/// # async fn find_leader(nodes: &Nodes) -> Option<&Peer> { nodes.first() }
/// # async fn workload(nodes: &Nodes) -> peer::Result { Ok(()) }
///
/// #[peer_test(nodes = 5, network, disks, strict, timetrap = "2m")]
/// async fn survives(nodes: Nodes) -> peer::Result {
///     Nemesis::new(&nodes)
///         .role("leader", || find_leader(&nodes))
///         .faults([
///             Fault::isolate().of("leader"),
///             Fault::partition(),
///             Fault::pause(),
///             Fault::power_off(),
///         ])
///         .lasting(Duration::from_secs(2)..Duration::from_secs(4))
///         .run(Duration::from_secs(30), workload(&nodes))
///         .await
/// }
/// ```
///
/// # A run
///
/// With one lane, the nemesis repeats these steps:
///
/// 1. It waits for a [gap](Self::gaps).
/// 2. If [`History::clients`](crate::history::History::clients) runs, it waits for
///    [progress](Self::progress) since the last fault.
/// 3. It looks up the [roles](Self::role).
/// 4. If the clients have an *outage*, it waits for the end of that, and looks the roles up again.
///    In an outage, all requests, or all that change the state, have failed or hung for more than
///    100 ms plus twice the time that the last success took. It also waits for the end of a
///    [partial outage](#partial-outages).
/// 5. It injects the fault, and lets it [last](Self::lasting).
/// 6. It heals the fault, and restarts the nodes that it has killed.
///
/// After the last fault, it repeats steps 1, 2 and 4, and drops the workload. If only some clients
/// still fail 3 s later, the test prints a warning for each of them. It also prints a warning for
/// the first outage that lasts 3 s, and waits for no later one. In strict mode, both limits are the
/// whole [`recovery`](Self::recovery) time. A test that passes prints its seed, and counts its
/// faults and operations.
///
/// # Partial outages
///
/// In a *partial outage*, all reads fail or hang while changes succeed, or one client has no
/// success with its reads, its changes or both. The nemesis then waits up to 3 s for a success,
/// before a fault and at the end of the run. If the clients keep trying and have none, the test
/// prints a line that begins with `note (history)`, and the faults go on. The note names the
/// requests and the last fault, and the nemesis does not wait for those requests again.
///
/// The note fails no strict test, because a healthy system can look the same: a read may be a long
/// poll or wait for a lease, and a client may be bound to a node that is still catching up. Unless
/// your system has such a reason, the note shows a hang.
///
/// No such wait begins while the earlier ones have taken more than 3 s plus a tenth of the run. The
/// waits do not count against the test's `timetrap`. A test that allows [`Warning::History`] has
/// neither the waits nor the notes.
///
/// # What a pass shows
///
/// A pass does not show that a system has no bug. The default faults and the rounds of a campaign
/// were tuned on bugs that were planted on purpose, and find other bugs less often.
///
/// A fault can also end a hang before the nemesis has noticed it. The test then passes without a
/// warning or a note. That can happen in these cases:
///
/// - The hang begins just before the fault.
/// - The fault does not wait for progress, as with a [trigger](Fault::when) or
///   [`progress(0)`](Self::progress).
/// - Each client still has successes of each kind, as when one node hangs and the clients choose a
///   node for each request. To notice that hang, bind each client to one node.
/// - Earlier partial outages have used up the time for such waits.
///
/// # Repeating a failure
///
/// The report has the seed and a command that replays the schedule. Add your own variables and
/// cargo flags, such as `--features`, to that command. With `repeat`, each round derives its own
/// seed from `PEER_SEED`.
///
/// The bundle has the drawn schedule as `schedule.txt`. With triggers or recorded roles, and in a
/// campaign, it also has `played.txt`. That file lists the faults that began, each with the holders
/// of the roles at that moment. The replay command and shrinking use it, so that each fault follows
/// its event or its role to whichever node has it in the new run.
///
/// With `PEER_SHRINK`, a test that fails runs again with fewer faults. Each run has fresh nodes and
/// its own time limit, and prints a line. That needs a `#[peer_test]` that owns its nodes, because
/// the nodes of a group are not replaced.
///
/// 1. The search drops the faults that began after the failure, such as a wrong reply.
/// 2. For up to half of its time, it tries subsets of the remaining faults, which keep their
///    overlaps. It begins with the last faults before the failure, and ends with the empty
///    schedule. Each subset has three tries, which play it once, three times and six times.
/// 3. It runs the result ten times, and reports how often it failed. After a run that passes, it
///    plays the faults more often in each run, and counts anew. The faults of one run take no more
///    than about 90 s, or half of the `timetrap`. Damage to files is not repeated.
///
/// A run counts as failing only if it has the same *first cause* as the original failure. That is
/// the source location or the exit status of a node that failed; or else an invalid history; or
/// else the line of the test together with its verdict. The bundle is that of the first failure,
/// with the result as `shrunk.txt`, and as a call of [`schedule`](Self::schedule) in
/// `regression.txt`.
///
/// If a bug needs a long run, or shows only as a stall, most faults may stay in the result,
/// although the bug does not need each of them. So a result gets the line `allow_idle_faults` if it
/// has more than three faults, or more than one when the time ran out. A fault that has no effect
/// in a later run is then a note, which fails no strict test. It stays a warning if no fault has
/// had an effect.
///
/// # Campaigns
///
/// With `PEER_CAMPAIGN`, the first round is an ordinary run. Each later round has a seed that is
/// derived from the first, and varies the faults:
///
/// - It leaves some out, and lists others twice.
/// - It uses a part of each range of time that the test has set. Where the test has set none, a
///   fault lasts up to 4 s, and gaps may be close to zero.
/// - It may add a lane, and [triggers](Fault::when) on the rare log messages and the syncs of
///   earlier rounds. The added lane and triggers have kills or power losses only if the test's own
///   faults include such a fault on all nodes. `PEER_GUIDE=off` turns the learned triggers off, so
///   that a seed alone decides all rounds.
/// - It may add to each fault a second one on its node, or else three quick crashes of that node
///   just after it. It adds no such crashes if the test has set its gaps.
/// - It adds nothing beside a custom fault, and no fault of files or clocks.
/// - If the test has the [default faults](Fault::defaults), it may tear its power losses.
/// - It may divide the `interval` of the clients by four, and let half of them wait up to 8 s for a
///   reply.
/// - It may make the clients *busy* around each change of the cluster: when a node restarts, a
///   fault ends, a node takes a [role](Self::role), or a client succeeds after a long series of
///   errors. After such a change, each client returns to the keys of the last acknowledged writes
///   for 12 of its next [keys](crate::history::Client::key). It also skips its rest after up to 20
///   errors in a row, after a change and after a success. No client skips its rest while fewer
///   than a quarter of the requests of some kind have succeeded.
/// - It gives the cluster time to recover after about 5 s of overlapping faults. Unless the test
///   itself has several lanes, it also does so between any two faults that the cluster might not
///   survive at once.
/// - No fault begins once the run has taken its `duration`, or 5 s if that is more. About one round
///   in 16 has four times the `duration`, within half of the `timetrap`.
///
/// A warning about a fault or a role counts only if no round has made up for it, for example by
/// tearing a write or by finding the role. A later round does not fail if its history is vacuous or
/// undecided, or if it is a long round and exceeds the `timetrap`. That is only a warning, even in
/// strict mode.
///
/// A failed round is not retried. The first round with each first cause is reported with its
/// bundle, for up to 20 causes. Here, invalid histories have different causes if their kinds of
/// anomaly differ. Each finding is shrunk for 10 min, or as long as `PEER_SHRINK` says; only the
/// time of its own runs counts. Meanwhile the rounds go on: all shrinking together gets a third of
/// the time, and half of the node slots or those of one run. No round begins after the campaign's
/// time. The shrinker then gets all slots, and may begin runs for half that time again, but for
/// 10 min at most.
///
/// If a run of the shrinker fails with a new cause, that is a finding too. A failure of the test's
/// own code counts only if the test passes without faults.
///
/// A test runs only once if it is no `#[peer_test]`, has `#[should_panic]`, plays a fixed schedule,
/// or does not own the nodes of its nemesis, as with those of a group. In a `sequence`, its rounds
/// run one at a time.
///
/// Each test gets the whole time of `PEER_CAMPAIGN`, from its own start. So the times add up for
/// tests that run one after the other: in a `sequence`, in different groups under `peer::main!()`,
/// or with too few test threads. A campaign says so if it begins after another one of its process
/// has ended. To keep a CI job within that time, use nextest with a thread for each test, or give
/// each group its own job.
///
/// A campaign does not vary the number of clients, because a test may tie a node or a state to each
/// rank. Nor does it vary the sleeps and time-outs in the test's own code. It counts all stalls of
/// a test as one finding.
///
/// A campaign frees each round that it does not report, and its counts and what it learns have
/// fixed limits. The resident memory of the test process still grows by some MiB while those fill,
/// and because the allocator keeps freed buffers. `BENCHMARKS.md` in the repository has figures for
/// 15 minutes.
///
/// `cargo test` passes no signal on: if only cargo gets one, the campaign is killed. Its bundles
/// then stay, but its summary says `running`.
#[must_use = "a nemesis does nothing until `run` is awaited"]
pub struct Nemesis<'a> {
    nodes: Vec<Peer>,
    roles: Roles<'a>,
    /// The first lane. `None` stands for the default faults.
    faults: Option<Vec<Fault>>,
    other_lanes: Vec<Vec<Fault>>,
    lasting: Option<Range<Duration>>,
    gaps: Option<Range<Duration>>,
    progress: usize,
    recovery: Duration,
    seed: Option<u64>,
    schedule: Option<String>,
}

impl<'a> Nemesis<'a> {
    /// Creates a nemesis for these nodes. A schedule refers to a node by its rank, which is its
    /// index in `nodes`.
    pub fn new(nodes: &[Peer]) -> Self {
        Self {
            nodes: nodes.to_vec(),
            roles: Roles::default(),
            faults: None,
            other_lanes: Vec::new(),
            lasting: None,
            gaps: None,
            progress: DEFAULT_PROGRESS,
            recovery: setting::extend_limit(DEFAULT_RECOVERY),
            seed: None,
            schedule: None,
        }
    }

    /// Defines a role, such as "leader", that [`Fault::of`] can target. Before each fault on that
    /// role, the nemesis calls `find` repeatedly until it returns a node in `Some` or `Ok`.
    ///
    /// Before other faults, the nemesis calls `find` once, and drops the call after 500 ms. The
    /// report then shows the roles that a fault has hit, and a replay aims at their new holders. So
    /// `find` must cope with nodes that are down or paused. Two calls never run at once. To ask
    /// objects, use [`find_peer`](peer_runtime::RemoteSlice::find_peer), which does.
    ///
    /// A schedule with [busy clients](Self#campaigns) also calls `find` up to 100 times a second
    /// throughout its run, unless it has a custom fault. These calls are dropped after 500 ms, too.
    pub fn role<F>(mut self, name: &str, find: impl Fn() -> F + 'a) -> Self
    where
        F: Future<Output: Look<Found: Borrow<Peer>>> + 'a,
    {
        let finder: RoleFinder<'a> = Box::new(move || {
            let finding = Box::pin(find());
            Box::pin(async {
                let node = finding.await.found()?;
                Ok(node.borrow().clone())
            })
        });
        self.roles.define(name, finder);
        self
    }

    /// Adds faults to inject. The nemesis runs every listed fault once, in random order, and then
    /// begins again. So list a fault twice to get it twice as often.
    ///
    /// If this method is never called, the faults are a kill and a pause. A test with `network`
    /// also gets a partition, and a test with `disks` also gets a power loss on all nodes. The node
    /// with each [role](Self::role) is killed, and isolated or else paused; if the role stays
    /// vacant for 2 s, a random node takes its place. A campaign also isolates, delays and powers
    /// off single nodes, pauses the node with each role, and slows all syncs. [`Fault::defaults`]
    /// stands for all of these. The test warns if a role never has a node, or if only some nodes
    /// have disks.
    ///
    /// Only the seeds that `peer` chooses, which have 16 digits, draw the default faults on roles.
    /// Other seeds, such as 7, draw none.
    pub fn faults(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.faults.get_or_insert_default().extend(faults);
        self
    }

    /// Adds a *lane*: faults that take turns among themselves, and overlap the faults of the other
    /// lanes. [`faults`](Self::faults) is the first lane, and each call of this method adds
    /// another.
    ///
    /// Several faults can hit one node. It then comes back when the last of them ends. The nemesis
    /// requires progress of the clients only while no fault is in effect. A test that passes prints
    /// a line for each lane that never overlapped another.
    ///
    /// ```no_run
    /// # use peer::{nemesis::{Fault, Nemesis}, prelude::*};
    /// # fn example(nodes: &Nodes) -> Nemesis<'_> {
    /// Nemesis::new(nodes)
    ///     .faults([Fault::partition(), Fault::ring()])
    ///     .beside([Fault::kill(), Fault::pause()])
    /// # }
    /// ```
    ///
    /// Each lane has its own gaps. Lanes with equal timing can stay in step, so give a fault that
    /// should fall inside another a shorter [`lasting`](Fault::lasting).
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
    /// While the nemesis waits, the faults in effect last longer. So within these limits, a slow
    /// machine usually gets the same overlaps as a fast one.
    pub fn beside(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.other_lanes.push(faults.into_iter().collect());
        self
    }

    /// Sets how long each fault lasts. The default is 1 s to 3 s. To depose a leader, a fault must
    /// last longer than the election time-out.
    pub fn lasting(self, lasting: Range<Duration>) -> Self {
        Self {
            lasting: Some(lasting),
            ..self
        }
    }

    /// Sets the time between two faults of a lane. The default is 0.5 s to 1.5 s. The wait for
    /// [`progress`](Self::progress) may extend it.
    pub fn gaps(self, gaps: Range<Duration>) -> Self {
        Self {
            gaps: Some(gaps),
            ..self
        }
    }

    /// Sets how many operations must succeed between two faults. The default is 20.
    ///
    /// While [`History::clients`](crate::history::History::clients) runs, each time without any
    /// fault is extended until that many operations have succeeded. If the clients try to change
    /// the state, one change must succeed.
    ///
    /// With 0, a fault follows after its gap, and may hit a cluster that is still recovering or has
    /// an [outage](Self#a-run). The nemesis then waits for 20 operations only after its last fault.
    pub fn progress(self, operations: usize) -> Self {
        Self {
            progress: operations,
            ..self
        }
    }

    /// Sets how long the nemesis waits for the cluster to recover between faults: for client
    /// operations to succeed, and for a node to take a targeted role. It also limits each function
    /// of a [custom fault](Fault::custom). The default is 30 s. A `PEER_TIMETRAP_FACTOR` above 1
    /// multiplies only the default.
    pub fn recovery(self, recovery: Duration) -> Self {
        Self { recovery, ..self }
    }

    /// Sets the seed of the schedule, which is random by default. `PEER_SEED` overrides it. Unlike
    /// that variable, this method leaves the network's losses random.
    pub fn seed(self, seed: u64) -> Self {
        Self {
            seed: Some(seed),
            ..self
        }
    }

    /// Plays a fixed schedule, given as the text of a schedule file, such as
    /// `include_str!("shrunk.txt")`. `PEER_NEMESIS` overrides it.
    ///
    /// Each wait and duration in a schedule is at most 7 days. In a schedule without `repeat`, a
    /// line with `where` silently keeps its ranks if its role has no node.
    ///
    /// The schedule replaces the configured faults, their timing, the seed, and the duration of the
    /// run. It can name the [custom faults](Fault::custom) among the configured ones.
    ///
    /// A test that passes prints a warning for each overlap of the schedule that did not happen,
    /// and for each fault without an effect. The line
    /// [`allow_idle_faults`](Self#repeating-a-failure) turns those into notes.
    pub fn schedule(self, text: impl Into<String>) -> Self {
        Self {
            schedule: Some(text.into()),
            ..self
        }
    }

    /// Runs `workload` while injecting the faults. Drops `workload` after the fault-free gap that
    /// follows the last fault. All faults are healed by then.
    ///
    /// The faults and gaps add up to `duration`. They take longer if `duration` is too short to run
    /// each fault once. Restarts and recovery take additional time, so leave room in the
    /// `timetrap`.
    ///
    /// If the workload ends before the schedule does, the nemesis heals all faults and returns. A
    /// test that then passes prints a line for each fault that never ran.
    ///
    /// The workload may stop, kill and restart nodes itself. A node may also exit with status 0,
    /// which is a warning unless the workload reads that status. While a node is down for one of
    /// these reasons, the nemesis injects no fault into its process or its disk. It restarts only
    /// the nodes that its own faults have taken down.
    ///
    /// An error names the last faults, and the files that they lost or damaged. If the cluster has
    /// stalled, the nemesis also checks the history up to that point.
    ///
    /// # Errors
    /// - The workload failed, or it ended before the first fault.
    /// - A node of the nemesis crashed (even if the test observed the crash), or failed to restart.
    /// - In strict mode, a node of the nemesis caused a [warning](peer_runtime::Warning), for
    ///   example with a panic.
    /// - No operation or no change succeeded, or no node had the targeted role, within the
    ///   [`recovery`](Self::recovery) time.
    /// - In strict mode, an [outage](Self#a-run) lasted for that time.
    /// - An [object](peer_runtime::Remote#kills-and-restarts) did not come back after a restart.
    /// - Power losses were injected, but none of them found a file in a node's directory.
    /// - A function of a custom fault failed or hung, or the pattern of a file fault never matched.
    /// - This test cannot inject one of the faults, the schedule is malformed, or an environment
    ///   variable is invalid. In these cases nothing runs.
    #[track_caller]
    pub fn run(
        self,
        duration: Duration,
        workload: impl Future<Output = Result>,
    ) -> impl Future<Output = Result> {
        let caller = Location::caller();
        let to_failure = move |error: Error| Failure::from(error).located(caller);
        // Without the box, the future below would hold the workload twice.
        let workload = Box::pin(workload);

        async move {
            let (player, plan) = self
                .prepare(duration)
                .map_err(|why| to_failure(nemesis_error(DetailedKind::BadOption, why)))?;
            let plan = player.trial.plan.get_or_init(|| plan);

            let mut playing = pin!(PollingCode::Library.run(player.play(plan)));
            let result = tokio::select! {
                // Poll the workload first, so that its clients start before the player checks their
                // progress.
                biased;
                workload_result = workload => {
                    // The player must still heal its faults.
                    player.stop.send_replace(true);
                    let player_result = playing.await;
                    workload_result.and_then(|()| player_result.map_err(to_failure))
                }
                player_result = &mut playing => player_result.map_err(to_failure),
            };

            let has_passed = &player.trial.has_nemesis_passed;
            has_passed.store(result.is_ok(), Ordering::Relaxed);

            // For a `#[peer_test]`, the harness prints this line once the whole test has passed.
            if result.is_ok()
                && !player.trial.is_attempt
                && let Some(summary) = player.trial.summary()
            {
                player.cluster.scope.faults().progress().print_line(summary);
            }
            result
        }
    }

    /// Checks the settings, and decides what to play. Nothing runs yet.
    fn prepare(mut self, duration: Duration) -> Result<(Player<'a>, Plan), String> {
        // Reject an invalid `PEER_SHRINK` now, and not only after a failure.
        settings::shrink_limit()?;
        let scope = scope::scope();
        let trial = Trial::for_nemesis(&scope).ok_or(
            "a test runs one nemesis only, so that its faults can be replayed; for more runs, set \
             `repeat` on the test",
        )?;
        mark_variables_used(&trial);

        if self.nodes.is_empty() {
            return Err("no nodes were passed to `Nemesis::new`".into());
        }
        let definitions = self.listed_faults().filter_map(Fault::custom_definition);
        let custom_faults =
            CustomFaults::from_definitions(definitions).map_err(|why| why.to_string())?;
        let owns_nodes = owns_all(&scope, &self.nodes);

        let recovery = Recovery {
            operations: self.progress,
            limit: self.recovery,
            trial,
            incidents: scope.incidents().clone(),
        };
        let cluster = Cluster {
            nodes: self.nodes.clone(),
            scope,
            net: Net::current(),
            custom_faults,
        };
        let player = Player::new(cluster, mem::take(&mut self.roles), recovery);

        let power_loss_warning = if self.relies_on_default_power_loss() {
            defaults::power_loss_warning(&player.cluster)
        } else {
            None
        };
        let plan = self.into_plan(&player, duration)?;

        report_to_campaign(&player, &plan, owns_nodes);
        adapt_fault_warnings(&player, &plan);
        if plan.is_drawn
            && let Some(message) = power_loss_warning
        {
            player.cluster.scope.incidents().raise_warning(message);
        }
        Ok((player, plan))
    }

    /// Returns the faults that the test has listed, in all lanes.
    fn listed_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().chain(&self.other_lanes).flatten()
    }

    fn has_defaults(&self) -> bool {
        self.faults.is_none() || self.listed_faults().any(|fault| fault.is_defaults)
    }

    /// Whether the test has the default faults, and lists no power loss of its own.
    fn relies_on_default_power_loss(&self) -> bool {
        let lists_power_loss = self
            .listed_faults()
            .any(|fault| fault.action == Action::PowerOff);
        self.has_defaults() && !lists_power_loss
    }

    fn into_plan(self, player: &Player<'_>, duration: Duration) -> Result<Plan, String> {
        match self.fixed_schedule(player)? {
            Some(schedule) => Ok(Plan::fixed(schedule)),
            None => self.draw_plan(player, duration),
        }
    }

    /// Returns the schedule of the shrinker, or else that of `PEER_NEMESIS`, or else that of the
    /// test.
    fn fixed_schedule(&self, player: &Player<'_>) -> Result<Option<Schedule>, String> {
        let check = |step: &Step| player.check(step);
        let schedule = if let Some(candidate) = &player.trial.candidate {
            candidate.clone()
        } else if let Some(replay) = settings::read_replay_file()? {
            file::parse(&replay.text, check)
                .map_err(|why| format!("the schedule `{}`, {why}", replay.path.display()))?
        } else if let Some(text) = &self.schedule {
            file::parse(text, check).map_err(|why| format!("the schedule, {why}"))?
        } else {
            return Ok(None);
        };
        Ok(Some(schedule))
    }

    fn draw_plan(self, player: &Player<'_>, duration: Duration) -> Result<Plan, String> {
        let seed = self.choose_seed(&player.trial)?;
        // The workloads use the same seed, unless a client has already needed one.
        player.trial.seed.get_or_init(|| seed);

        let version = SeedVersion::of_seed(seed);
        let settings = TestSettings {
            duration,
            recovery: self.recovery,
            may_tear: self.has_defaults() && player.cluster.has_disks(),
        };
        let spec = self
            .into_spec(player, version)
            .map_err(|why| why.to_string())?;

        // A variation may leave out an invalid fault, so draw from all faults in any case.
        let ordinary = spec
            .draw(seed, duration, |step| player.check(step))
            .map_err(|why| why.to_string())?;
        if version.is_varied() {
            return Ok(draw_varied_plan(
                player,
                &spec,
                seed,
                settings,
                ordinary.schedule,
            ));
        }
        Ok(Plan {
            schedule: ordinary.schedule,
            is_drawn: true,
            seed: Some(seed),
            lanes: ordinary.lanes,
            time_limit: Duration::MAX,
            is_long: false,
        })
    }

    /// Returns the first of these: the seed of the round, `PEER_SEED`, the seed of the test, and
    /// the seed that the clients already use.
    fn choose_seed(&self, trial: &Trial) -> Result<u64, String> {
        let from_environment = setting::seed().map_err(|error| error.to_string())?;
        let seed = trial
            .round_seed
            .or(from_environment)
            .or(self.seed)
            .or(trial.seed.get().copied());
        Ok(seed.unwrap_or_else(default_seed))
    }

    /// Returns the configured faults, with their defaults filled in.
    fn into_spec(
        self,
        player: &Player<'_>,
        version: SeedVersion,
    ) -> Result<ScheduleSpec, InvalidFault> {
        let default_faults =
            defaults::default_faults(&player.cluster, player.roles.names(), version);
        let first_lane = self.faults.unwrap_or_else(|| vec![Fault::defaults()]);

        let mut lanes = Vec::new();
        for listed_lane in [first_lane].into_iter().chain(self.other_lanes) {
            let mut lane = Vec::new();
            for fault in listed_lane {
                lane.extend(defaults::expand(fault, &default_faults, version)?);
            }
            lanes.push(lane);
        }

        Ok(ScheduleSpec {
            lanes,
            lasting: self.lasting,
            gaps: self.gaps,
            node_count: self.nodes.len(),
        })
    }
}

/// Records which variables apply to this test, so that they are not reported as unused.
fn mark_variables_used(trial: &Trial) {
    variables::mark_used("PEER_CAMPAIGN");
    variables::mark_used("PEER_NEMESIS");
    // A replay may draw nothing, but the command that a report suggests for it has the seed.
    variables::mark_used("PEER_SEED");
    if trial.is_attempt {
        variables::mark_used("PEER_SHRINK");
    }
}

fn owns_all(scope: &Scope, nodes: &[Peer]) -> bool {
    let own_peers = scope.peer_handles();
    nodes.iter().all(|node| {
        own_peers
            .iter()
            .any(|own| own.handle.is_same_peer(&node.handle))
    })
}

/// Tells the campaign whether this test can run in rounds. If `PEER_CAMPAIGN` is set, but no
/// campaign can reach this nemesis, tells the user instead.
fn report_to_campaign(player: &Player<'_>, plan: &Plan, owns_nodes: bool) {
    if let Some(round) = &player.trial.campaign_round {
        round.eligibility.get_or_init(|| match plan.seed {
            None => Err("it plays a fixed schedule"),
            Some(_) if !owns_nodes => {
                Err("its nodes outlive it, so a round would not begin afresh")
            }
            Some(seed) => Ok(seed),
        });
    } else if !player.trial.is_attempt && setting::is_on("PEER_CAMPAIGN") {
        let why = "PEER_CAMPAIGN runs this nemesis only once, because it is not in the body of a \
                   `#[peer_test]`";
        player
            .cluster
            .scope
            .faults()
            .progress()
            .print_line(why.to_owned());
    }
}

/// Keeps the warnings about faults out of the verdict of a round, in which some faults may well
/// have no effect.
fn adapt_fault_warnings(player: &Player<'_>, plan: &Plan) {
    let incidents = player.cluster.scope.incidents();
    if player.trial.round().is_some() {
        // The campaign judges these warnings over all of its rounds.
        incidents.defer_fault_warnings();
    } else if plan
        .seed
        .is_some_and(|seed| SeedVersion::of_seed(seed).is_varied())
    {
        // This run repeats a round from its seed, outside a campaign.
        incidents.add_policy(IncidentPolicy::default().allowing(&[Warning::Fault]));
    }
}

/// Draws the plan for a seed that varies the faults of the test. If the variation has too many
/// short faults to be drawn, the plan has the `ordinary` schedule instead.
fn draw_varied_plan(
    player: &Player<'_>,
    spec: &ScheduleSpec,
    seed: u64,
    settings: TestSettings,
    ordinary: Schedule,
) -> Plan {
    let trial = &player.trial;
    let check = |step: &Step| player.check(step);
    let guide = trial.later_round().and_then(|round| round.guide.as_ref());
    // The `timetrap` allows for the test's own faults, but not for many more restarts and triggers.
    // So a varied run begins no fault after this time.
    let usual_limit = settings.duration.max(MIN_TIME_LIMIT);
    let with_usual_limit = |schedule| DrawnRound {
        schedule,
        time_limit: usual_limit,
    };

    let varied = if SeedVersion::of_seed(seed) >= SeedVersion::Combined {
        let mut guide = guide.map(|guide| guide.lock());
        combination::draw(spec, seed, settings, guide.as_deref_mut(), check)
    } else {
        let additions = Additions::ONLY_LANE;
        variation::draw(spec, seed, settings.duration, additions, None, check).map(with_usual_limit)
    };
    let round = varied.unwrap_or_else(|_| with_usual_limit(ordinary));

    // A long round exceeds the usual limit only as far as it stays within half of the `timetrap`.
    let time_limit = limit_to_half_of_timetrap(player, round.time_limit).max(usual_limit);

    Plan {
        schedule: round.schedule,
        is_drawn: true,
        // With a guide, the schedule also depends on earlier rounds, so no seed repeats it.
        seed: guide.is_none().then_some(seed),
        lanes: Vec::new(),
        time_limit,
        is_long: time_limit > usual_limit,
    }
}

/// Shortens `limit`, which counts from now, so that it ends within the first half of the test's
/// `timetrap`.
fn limit_to_half_of_timetrap(player: &Player<'_>, limit: Duration) -> Duration {
    let Some(timetrap) = player.trial.timetrap else {
        return limit;
    };
    let elapsed = player.cluster.scope.started_at().elapsed();
    limit.min((timetrap / 2).saturating_sub(elapsed))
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
