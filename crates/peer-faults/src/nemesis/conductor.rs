//! Decides when each fault of a schedule begins and ends, and which nodes it hits.
//!
//! The time of the schedule stands still while the conductor waits, for example for a restart. The
//! faults in effect then last longer, and so the overlaps stay as the schedule has them. But those
//! faults may be the reason for the wait. So each such wait has a limit, after which the conductor
//! goes on or lets the faults end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use peer_disk::Moment;
use peer_runtime::control::peer::Peer;
use tokio::sync::mpsc;

use super::nodes::board::Board;
use super::nodes::cluster::Cluster;
use super::nodes::evidence::Evidence;
use super::nodes::roles::{self, Roles};
use super::nodes::triggers::{self, Armed, Sign, Source};
use super::recovery::{PROGRESS, Recovery, Stall};
use super::schedule::{Action, Event, Holder, Schedule, Step, Target};
use super::timeline::{self, Turn};
use crate::history::Manner;

/// How long the schedule stands still during a fault for a restart, or for the function `begin` of
/// a custom fault. After that it goes on beside them.
const SETTLING: Duration = Duration::from_secs(2);
/// How long the faults in effect are extended for a fault that cannot begin yet, for example
/// because its role is vacant.
pub(super) const EXTENSION: Duration = Duration::from_secs(5);

/// A fault that is now on the board.
pub(super) struct Cue {
    pub(super) index: usize,
    /// Whether no other fault was on the board.
    pub(super) opens_episode: bool,
    pub(super) start: Start,
}

pub(super) enum Start {
    /// `planned` are the faults during which it is to begin, and `actual` those that are really in
    /// effect.
    Now {
        aimed: Aimed,
        planned: BTreeSet<usize>,
        actual: BTreeSet<usize>,
    },
    /// The event of its trigger has occurred. For a sync, `event` has the path itself.
    AfterEvent { source: Source, event: Event },
}

/// The nodes that a fault hits, and the known holders of roles at that moment.
pub(super) struct Aimed {
    pub(super) hit: Vec<Peer>,
    pub(super) holders: Vec<(String, Peer)>,
}

pub(super) struct Conductor<'a, 'r> {
    pub(super) schedule: &'a Schedule,
    pub(super) cluster: &'a Cluster,
    pub(super) roles: &'a Roles<'r>,
    pub(super) recovery: &'a Recovery,
    pub(super) board: &'a Board,
    pub(super) cues: mpsc::UnboundedSender<Cue>,
    /// After this time, no further fault begins.
    pub(super) curfew: Deadline,
    /// Whether the clients have made progress since the last fault.
    pub(super) has_recovered: Cell<bool>,
    /// The nodes of the last fault without a trigger.
    pub(super) last_hit: RefCell<Vec<Peer>>,
    /// Whether another pass follows the pass with this number.
    pub(super) goes_on: &'a dyn Fn(u32) -> bool,
}

impl Conductor<'_, '_> {
    /// Plays the schedule to its end. `overhear` gets each line and each sync of the nodes.
    pub(super) async fn run(
        self,
        evidence: &RefCell<Evidence<'_>>,
        overhear: Option<impl Fn(Sign<'_>, &Source)>,
    ) -> Result<(), Stall> {
        let (steps, armed) = (
            &self.schedule.steps,
            RefCell::new(Armed::new(&self.schedule.steps)),
        );
        let heard = |sign: Sign<'_>, mut source: Source| {
            overhear.iter().for_each(|overhear| overhear(sign, &source));
            // The node of the event may lack what the fault needs, such as a disk.
            let can_hit = |step: &Step| {
                let on_source = || Step {
                    target: Target::Ranks(vec![source.rank]),
                    ..step.clone()
                };
                // A sync from just before the arming was not held.
                (source.hold.is_some() || !step.holds_sync())
                    && (step.target != Target::Source || self.cluster.check(&on_source()).is_ok())
            };
            let fired = self
                .board
                .read(|faults| armed.borrow_mut().fire(sign, source.rank, faults, can_hit));
            if let Some(index) = fired.filter(|_| !self.is_late())
                && let Some(event) = steps[index].event()
            {
                let event = if let Sign::Sync(moment, path) = sign {
                    Event::Sync(moment, path.display().to_string())
                } else {
                    event.clone()
                };
                source.hold.take_if(|_| !steps[index].holds_sync());
                self.cue(index, Start::AfterEvent { source, event });
            }
        };
        let hears_syncs = overhear.is_some()
            || steps
                .iter()
                .any(|step| matches!(step.event(), Some(Event::Sync(..))));
        let wanted = hears_syncs.then(|| armed.borrow().wanted.clone());
        let listens = overhear.is_some() || self.schedule.has_triggers();
        tokio::select! {
            biased;
            never = triggers::listen(&self.cluster.nodes, wanted, heard), if listens => match never {},
            conducted = self.conduct(&armed, evidence) => conducted,
        }
    }

    fn is_late(&self) -> bool {
        self.curfew.remaining().is_zero()
    }

    fn cue(&self, index: usize, start: Start) {
        let opens_episode = match &start {
            Start::Now {
                planned, actual, ..
            } => planned.is_empty() && actual.is_empty(),
            Start::AfterEvent { .. } => self.board.read(|faults| faults.0.is_empty()),
        };
        self.has_recovered.set(false);
        let source = if let Start::AfterEvent { source, .. } = &start {
            Some(source.rank)
        } else {
            None
        };
        self.board.add(
            index,
            matches!(self.schedule.steps[index].action, Action::Custom(_)),
            source,
        );
        // The send cannot fail, because the player receives until the conductor is dropped.
        let _ = self.cues.send(Cue {
            index,
            opens_episode,
            start,
        });
    }

    async fn conduct(
        &self,
        armed: &RefCell<Armed<'_>>,
        evidence: &RefCell<Evidence<'_>>,
    ) -> Result<(), Stall> {
        self.recovery.set_manner(self.schedule.clients);
        let mut healed = self.pass(armed).await?;
        for _ in (1..).take_while(|passes| (self.goes_on)(*passes)) {
            healed = self.pass(armed).await?;
        }
        // A patient client would look like one that has not recovered.
        self.recovery.set_manner(Manner::default());
        let last_faults = evidence.borrow().episode();
        if let Some(faults) = last_faults {
            self.recovery.doubt_silent_clients(healed, &faults).await;
        }
        Ok(())
    }

    /// Goes through the turns of the schedule, and returns when the last fault was healed. A stall
    /// can occur only while no fault is on the board.
    async fn pass(&self, armed: &RefCell<Armed<'_>>) -> Result<Instant, Stall> {
        let Self {
            schedule,
            board,
            recovery,
            ..
        } = self;
        // Without overlaps, a fault times itself, and the board is empty again when it is healed.
        let (mut during, has_overlaps) = (BTreeSet::new(), schedule.has_overlaps());
        for (wait, turn) in timeline::turns(schedule) {
            match turn {
                _ if self.is_late() && during.is_empty() => break,
                Turn::Arm(_) if wait.is_zero() => {}
                // A second fault on a node is meant to find that node still recovering.
                Turn::Begin(index)
                    if during.is_empty() && schedule.steps[index].target == Target::Same =>
                {
                    self.recover(wait, 0).await?;
                    self.has_recovered.set(false);
                }
                _ if during.is_empty() => drop(self.recover(wait, recovery.operations).await?),
                _ if has_overlaps => io_thread::sleep(wait).await,
                _ => {}
            }
            match turn {
                Turn::End(index) => {
                    during.remove(&index);
                    board.change(index, |entry| entry.is_released = true);
                }
                _ if self.is_late() => {}
                Turn::Arm(index) => armed.borrow_mut().arm(index),
                Turn::Begin(index) => {
                    self.begin(index, &during).await?;
                    during.insert(index);
                }
            }
        }
        // A pass ends with a full wait for progress, whatever the waits between its faults were.
        self.has_recovered.set(false);
        let operations = if recovery.operations == 0 {
            PROGRESS
        } else {
            recovery.operations
        };
        let healed = self.recover(schedule.rest, operations).await?;
        armed.borrow_mut().disarm();
        Ok(healed)
    }

    /// Waits for `time` without a fault, and for so many successful operations. Begins again if a
    /// trigger fires meanwhile. Returns when the last fault was healed.
    async fn recover(&self, time: Duration, operations: usize) -> Result<Instant, Stall> {
        loop {
            self.board.until_empty().await;
            // The armings of triggers divide a gap into several waits, of which only the first
            // needs progress.
            let (healed, operations) = (
                Instant::now(),
                if self.has_recovered.get() {
                    0
                } else {
                    operations
                },
            );
            if let Some(progress) = self
                .board
                .while_empty(self.recovery.progress(time, operations))
                .await
            {
                self.has_recovered.set(true);
                return progress.map(|()| healed);
            }
        }
    }

    /// Begins a fault during the faults `during`.
    async fn begin(&self, index: usize, during: &BTreeSet<usize>) -> Result<(), Stall> {
        let (board, step) = (self.board, &self.schedule.steps[index]);
        let is_custom = matches!(step.action, Action::Custom(_));
        let settled = board.until(|faults| faults.lingering(during).all(|entry| entry.is_overdue));
        io_thread::within(self.patience(SETTLING), settled).await;
        board.change_all(|index, entry| entry.is_overdue = !during.contains(&index));
        let mut aiming = pin!(async {
            loop {
                board.until(|faults| faults.admit(during, is_custom)).await;
                let aimed = self.aim(step).await;
                // A trigger may have fired a custom fault meanwhile.
                if !is_custom || board.read(|faults| faults.admit(during, is_custom)) {
                    return aimed;
                }
            }
        });
        let aimed = match io_thread::within(self.patience(EXTENSION), &mut aiming).await {
            Some(aimed) => aimed,
            None => {
                (
                    board.change_all(|_, entry| entry.is_released = true),
                    aiming.await,
                )
                    .1
            }
        }?;
        // A role may return a peer that is not among the nodes, and that other faults must spare.
        self.last_hit.replace(
            aimed
                .hit
                .iter()
                .filter(|node| self.cluster.rank_of(node).is_some())
                .cloned()
                .collect(),
        );
        if aimed.hit.is_empty() {
            return Ok(());
        }
        self.cue(
            index,
            Start::Now {
                aimed,
                planned: during.clone(),
                actual: board.read(|it| it.in_effect()),
            },
        );
        let limit = if is_custom && !during.is_empty() {
            self.patience(SETTLING)
        } else {
            Deadline::at(None)
        };
        io_thread::within(limit, board.until_begun(index)).await;
        Ok(())
    }

    async fn aim(&self, step: &Step) -> Result<Aimed, Stall> {
        let nodes = &self.cluster.nodes;
        Ok(match &step.target {
            Target::Ranks(ranks) => {
                let holders = self.roles.holders("", &step.holders).await;
                let recast = roles::recast(
                    ranks,
                    nodes.len(),
                    &step.holders,
                    &ranks_of(self.cluster, &holders),
                );
                // The new holder of a role may lack what the fault needs, such as a disk.
                let is_possible = self
                    .cluster
                    .check(&Step {
                        target: Target::Ranks(recast.clone()),
                        ..step.clone()
                    })
                    .is_ok();
                let ranks = if is_possible { &recast } else { ranks };
                Aimed {
                    hit: ranks.iter().map(|rank| nodes[*rank].clone()).collect(),
                    holders,
                }
            }
            Target::Role(role) => {
                let holder = self
                    .roles
                    .holder(role, self.board, self.recovery.limit)
                    .await;
                let node = holder.map_err(|last_attempt| Stall::of_role(role, last_attempt))?;
                let holders = [
                    vec![(role.clone(), node.clone())],
                    self.roles.holders(role, &[]).await,
                ]
                .concat();
                Aimed {
                    hit: vec![node],
                    holders,
                }
            }
            Target::Same => Aimed {
                hit: self.last_hit.borrow().clone(),
                holders: Vec::new(),
            },
            Target::All | Target::Source => Aimed {
                hit: nodes.clone(),
                holders: Vec::new(),
            },
        })
    }

    fn patience(&self, limit: Duration) -> Deadline {
        Deadline::after(limit.min(self.recovery.limit))
    }
}

/// Returns the holders that are among the nodes of the nemesis.
fn ranks_of(cluster: &Cluster, holders: &[(String, Peer)]) -> Vec<Holder> {
    holders
        .iter()
        .filter_map(|(role, node)| {
            Some(Holder {
                role: role.clone(),
                rank: cluster.rank_of(node)?,
            })
        })
        .collect()
}

impl Aimed {
    /// Returns the step that repeats this fault, with the same roles among its nodes.
    pub(super) fn played(&self, step: &Step, cluster: &Cluster) -> Step {
        if step.trigger.is_some() || !matches!(step.target, Target::Ranks(_)) {
            return step.clone();
        }
        let mut ranks: Vec<usize> = self
            .hit
            .iter()
            .filter_map(|node| cluster.rank_of(node))
            .collect();
        if step.action != Action::Ring {
            ranks.sort_unstable();
        }
        Step {
            target: Target::Ranks(ranks),
            holders: ranks_of(cluster, &self.holders),
            ..step.clone()
        }
    }

    /// Returns the roles of the nodes that the fault hits.
    pub(super) fn roles(&self) -> impl Iterator<Item = &(String, Peer)> {
        self.holders.iter().filter(|(_, holder)| {
            self.hit
                .iter()
                .any(|node| node.handle.is_same_peer(&holder.handle))
        })
    }

    /// Names the roles that the fault hits, and its event on the node `source`.
    pub(super) fn remark(&self, step: &Step, source: Option<(&Peer, &Event)>) -> String {
        let roles = self.roles().map(|(role, node)| match self.hit.len() {
            1 => role.clone(),
            _ => format!("{} is {role}", node.handle.id().display_name()),
        });
        let event = source.map(|(source, event)| {
            let verb = match event {
                Event::Line(_) => "printed ",
                Event::Sync(Moment::Before, _) => "began ",
                Event::Sync(Moment::After, _) => "",
            };
            let who = if step.target == Target::Source {
                "it"
            } else {
                source.handle.id().display_name()
            };
            format!("after {who} {verb}{event}")
        });
        roles.chain(event).collect::<Vec<_>>().join(", ")
    }
}
