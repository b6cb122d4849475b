//! Learns from the rounds of a campaign which log messages and syncs make good triggers, and which
//! faults lead somewhere new.
//!
//! A message is a candidate if it is rare and follows faults, as the messages of an election or a
//! recovery do. The best candidates appear in most rounds, but seldom in each. A round with a
//! trigger also gets a fault that its message has followed. The messages of every boot rank last.
//!
//! A store syncs few kinds of files. So the triggers visit each kind, before and after its sync,
//! and the rare ones more often.
//!
//! A fault has led somewhere new if a rare message, or an order of two such messages, appears for
//! the first time while it is in effect or just after it. The chances of faults and triggers grow
//! with how often they have done that.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use peer_disk::Moment;

use super::sightings::{Rare, Sightings, may_cause};
use crate::nemesis::dice::Dice;
use crate::nemesis::injection::Injection;
use crate::nemesis::schedule::{Action, Event};

/// How many messages and syncs are kept as candidates, and how many messages and orders as known.
const CANDIDATES: usize = 500;
const KNOWN: usize = 100_000;
/// A message belongs to every boot if this share of the boots has it. Faults cut some boots short.
const EVERY_BOOT: f64 = 0.75;
/// The weight of such a message is multiplied by this. A boot may have a hundred of them.
const OF_BOOT: f64 = 0.002;
/// A choice of a sync counts as this part of a visit, so that one that never comes makes room for
/// the others.
const CHOICE: f64 = 0.3;
/// Each round keeps this share of the earlier scores, because what was new becomes familiar.
const MEMORY: f64 = 0.95;
/// A candidate makes room for another when its count of rounds has faded to this.
const FORGOTTEN: f64 = 0.05;

#[derive(Default)]
pub(crate) struct Guide {
    /// The candidates for triggers, by their text.
    messages: BTreeMap<String, Message>,
    syncs: BTreeMap<(String, Moment), Synced>,
    faults: BTreeMap<Kind, Score>,
    /// The hashes of the rare messages so far, and of their orders.
    known: HashSet<u64>,
}

/// The action of a fault, and the role of its node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kind(String, Option<String>);

impl Kind {
    pub(in crate::nemesis) fn new(action: &Action, role: Option<&str>) -> Self {
        Self(action.configured(), role.map(str::to_lowercase))
    }

    fn of(injection: &Injection) -> Self {
        Self::new(
            &injection.played.action,
            injection.roles.first().map(String::as_str),
        )
    }
}

#[derive(Default)]
struct Message {
    score: Score,
    /// In how many rounds and lines it has appeared.
    rounds: f64,
    lines: f64,
    /// The boots since it first appeared, and those of them that have printed it.
    boots: f64,
    in_boots: f64,
    /// How often it has followed each kind of fault that had no trigger.
    causes: BTreeMap<Kind, f64>,
}

impl Message {
    fn weight(&self) -> f64 {
        let (seldom, is_of_boot) = (
            self.rounds / self.lines,
            self.in_boots > EVERY_BOOT * self.boots,
        );
        self.score.weight() * self.rounds * seldom * if is_of_boot { OF_BOOT } else { 1.0 }
    }
}

#[derive(Default)]
struct Synced {
    count: f64,
    visits: f64,
}

/// How often something was used, and how often it has led somewhere new.
#[derive(Clone, Copy, Default)]
struct Score {
    uses: f64,
    news: f64,
}

impl Score {
    fn add(&mut self, is_new: bool) {
        *self = Self {
            uses: self.uses + 1.0,
            news: self.news + f64::from(is_new),
        };
    }

    /// Between 0 and 1. What was never used has the full weight.
    fn weight(self) -> f64 {
        (self.news + 1.0) / (self.uses + 1.0)
    }
}

impl Guide {
    pub(crate) fn weight(&self, fault: &Kind) -> f64 {
        self.faults.get(fault).copied().unwrap_or_default().weight()
    }

    /// Chooses the text of a trigger. The choice counts as a use, so a message that no longer
    /// appears loses weight.
    pub(in crate::nemesis) fn text(&mut self, dice: &mut Dice) -> Option<String> {
        let chosen = dice.weighted(self.messages.values().map(Message::weight))?;
        let (text, message) = self.messages.iter_mut().nth(chosen)?;
        message.score.add(false);
        Some(text.clone())
    }

    /// Chooses the sync of a trigger. A file that was synced only once may have a random name.
    pub(in crate::nemesis) fn sync(&mut self) -> Option<Event> {
        let recurring = self
            .syncs
            .iter_mut()
            .filter(|(_, synced)| synced.count > 1.0);
        let rank = |synced: &Synced| (synced.visits + CHOICE) * synced.count.cbrt();
        let ((pattern, moment), synced) =
            recurring.min_by(|(_, one), (_, other)| rank(one).total_cmp(&rank(other)))?;
        synced.visits += CHOICE;
        Some(Event::Sync(*moment, pattern.clone()))
    }

    pub(super) fn knows_syncs(&self) -> bool {
        !self.syncs.is_empty()
    }

    /// Returns how often the message with this text has followed such a fault, for each use of that
    /// fault.
    pub(super) fn follows(&self, text: &str, fault: &Kind) -> f64 {
        let followed = self
            .messages
            .get(text)
            .and_then(|message| message.causes.get(fault));
        followed
            .zip(self.faults.get(fault))
            .map_or(0.0, |(followed, score)| followed / (score.uses + 1.0))
    }

    pub(crate) fn learn(&mut self, sightings: &Sightings, injected: &[Injection]) {
        self.fade();
        self.count(sightings, injected);
        let (mut news, mut previous) = (Vec::new(), None);
        for Rare {
            text,
            rank,
            at,
            is_in_burst,
            ..
        } in sightings.lines.iter().filter(|line| line.follows_faults)
        {
            let order = previous
                .filter(|_| !is_in_burst)
                .map(|(earlier, of)| (earlier, of == rank, text));
            if self.is_new(text) | order.is_some_and(|order| self.is_new(order)) {
                news.push(*at);
            }
            previous = (!is_in_burst).then_some((text, rank)).or(previous);
        }
        for injection in injected {
            let is_new = news.iter().any(|at| may_cause(injection, *at));
            self.faults
                .entry(Kind::of(injection))
                .or_default()
                .add(is_new);
            match injection.played.event().cloned() {
                Some(Event::Line(text)) => {
                    _ = self
                        .messages
                        .entry(text)
                        .and_modify(|it| it.score.add(is_new))
                }
                Some(Event::Sync(moment, file)) => {
                    _ = self
                        .syncs
                        .entry((file, moment))
                        .and_modify(|it| it.visits += 1.0)
                }
                None => {}
            }
        }
    }

    fn fade(&mut self) {
        for Message {
            score: Score { uses, news },
            rounds,
            lines,
            boots,
            in_boots,
            causes,
        } in self.messages.values_mut()
        {
            [uses, news, rounds, lines, boots, in_boots]
                .into_iter()
                .chain(causes.values_mut())
                .for_each(|count| *count *= MEMORY);
        }
        self.messages
            .retain(|_, message| message.rounds > FORGOTTEN);
        self.syncs
            .values_mut()
            .flat_map(|Synced { count, visits }| [count, visits])
            .for_each(|count| *count *= MEMORY);
        self.syncs.retain(|_, synced| synced.count > FORGOTTEN);
        self.faults
            .values_mut()
            .flat_map(|Score { uses, news }| [uses, news])
            .for_each(|count| *count *= MEMORY);
    }

    /// Adds the rare lines and the syncs of a round to the candidates.
    fn count(&mut self, sightings: &Sightings, injected: &[Injection]) {
        for (pattern, count) in &sightings.syncs {
            for key in [Moment::Before, Moment::After].map(|moment| (pattern.clone(), moment)) {
                if self.syncs.len() < CANDIDATES || self.syncs.contains_key(&key) {
                    self.syncs.entry(key).or_default().count += *count as f64;
                }
            }
        }
        for Rare { text, .. } in sightings.lines.iter().filter(|line| line.follows_faults) {
            if self.messages.len() < CANDIDATES {
                self.messages.entry(text.clone()).or_default();
            }
        }
        for boot in sightings.boots(injected) {
            for (text, message) in &mut self.messages {
                message.boots += 1.0;
                message.in_boots += f64::from(boot.contains(text));
            }
        }
        let mut seen = HashSet::new();
        for Rare { text, at, .. } in &sightings.lines {
            let Some(message) = self.messages.get_mut(text) else {
                continue;
            };
            message.rounds += f64::from(seen.insert(text));
            message.lines += 1.0;
            let causes = injected
                .iter()
                .filter(|it| it.played.trigger.is_none() && may_cause(it, *at));
            causes.for_each(|cause| *message.causes.entry(Kind::of(cause)).or_default() += 1.0);
        }
    }

    fn is_new(&mut self, what: impl Hash) -> bool {
        let mut hasher = DefaultHasher::new();
        what.hash(&mut hasher);
        self.known.len() < KNOWN && self.known.insert(hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::nemesis::drawing::sightings::Log;
    use crate::nemesis::file::parse;
    use crate::nemesis::nodes::triggers::Sign;

    fn injection(line: &str, second: u64) -> Injection {
        let schedule = parse(&format!("peer schedule 4\n{line}\nend"), |_| Ok(())).unwrap();
        Injection::example(&schedule, 0, Duration::from_secs(second))
    }

    /// Each line begins with its time in milliseconds. All are of the node with this rank, and the
    /// faults hit rank 0.
    fn learn(
        guide: &mut Guide,
        rank: usize,
        lines: impl IntoIterator<Item: ToString>,
        injected: &[Injection],
    ) {
        let mut log = Log::default();
        for line in lines.into_iter().map(|line| line.to_string()) {
            log.add(
                Sign::Line(&line),
                rank,
                Duration::from_millis(line.split(' ').next().unwrap().parse().unwrap()),
            );
        }
        guide.learn(&Sightings::of(log, injected), injected);
    }

    #[test]
    fn a_candidate_is_rare_and_follows_a_fault() {
        let rare = [
            "100 INFO compacting the log",
            "1100 INFO n2 Won election for term 3, becoming leader",
            "1600 INFO 7 served a request",
            "1700 INFO 1 2 3",
        ];
        let frequent = (1800..1900).map(|at| format!("{at} INFO served a request for {at} bytes"));
        let mut guide = Guide::default();
        learn(
            &mut guide,
            0,
            frequent.chain(rare.map(String::from)),
            &[injection("kill 0 for 1s", 1)],
        );
        assert_eq!(
            Vec::from_iter(guide.messages.keys()),
            ["Won election for term"]
        );
    }

    #[test]
    fn each_state_is_a_message_of_its_own() {
        let (mut guide, states) = (
            Guide::default(),
            ["follower", "pre-candidate", "candidate", "leader"],
        );
        learn(
            &mut guide,
            0,
            states.map(|it| format!("1100 became {it} at term 2")),
            &[injection("pause 0 for 1s", 1)],
        );
        assert!(
            guide.messages.contains_key("became leader at term"),
            "{:?}",
            guide.messages.keys()
        );
    }

    #[test]
    fn the_lines_of_every_boot_rank_last() {
        let (mut guide, injected) = (
            Guide::default(),
            [1, 5].map(|second| injection("kill 0 for 1s", second)),
        );
        let lines = [
            "2000 listening on a port",
            "6000 listening on a port",
            "6100 installing a snapshot",
            "6101 done with it",
        ];
        learn(&mut guide, 0, lines, &injected);
        assert!(
            guide.messages["installing a snapshot"].weight()
                > 100.0 * guide.messages["listening on a port"].weight()
        );
    }

    #[test]
    fn each_recurring_sync_is_visited_and_the_rarest_first() {
        let (mut guide, mut log) = (Guide::default(), Log::default());
        for path in ["log", "log", "log", "snap.1", "snap.2", "tmpXyZ"] {
            log.add(Sign::Sync(Moment::After, path.as_ref()), 0, Duration::ZERO);
        }
        guide.learn(&Sightings::of(log, &[]), &[]);
        let visits = [(); 5].map(|()| guide.sync().unwrap().to_string().replace('"', ""));
        assert_eq!(
            visits,
            [
                "syncing snap.*",
                "synced snap.*",
                "syncing log",
                "synced log",
                "syncing snap.*"
            ]
        );
    }

    #[test]
    fn what_leads_to_new_messages_or_orders_gains_weight() {
        let mut guide = Guide::default();
        let injected = [
            injection("kill 0 for 1s", 1),
            injection("pause it for 1s when \"lost the leader\"", 5),
        ];
        for later in [
            ["elected a leader", "took a snapshot"],
            ["took a snapshot", "elected a leader"],
        ] {
            let lines = [
                "1100 lost the leader".to_owned(),
                format!("5100 {}", later[0]),
                format!("5200 {}", later[1]),
            ];
            learn(&mut guide, 0, lines, &injected);
        }
        assert!(
            guide.weight(&Kind::new(&Action::Pause, None)) == 1.0
                && guide.weight(&Kind::new(&Action::Kill, None)) < 0.7
        );
        learn(&mut guide, 0, ["1100 lost the leader"], &injected);
        assert!(
            guide.messages["lost the leader"].score.weight()
                < guide.messages["took a snapshot"].score.weight()
        );
    }

    #[test]
    fn a_message_that_is_seldom_in_its_round_is_preferred_and_its_fault_is_known() {
        let (mut guide, injected) = (
            Guide::default(),
            [
                injection("kill 0 for 1s", 1),
                injection("pause 0 for 1s", 5),
            ],
        );
        learn(
            &mut guide,
            1,
            [
                "1100 lost a peer",
                "1200 lost a peer",
                "1300 lost a peer",
                "5100 won an election",
            ],
            &injected,
        );
        assert!(
            guide.messages["won an election"].weight()
                > 2.0 * guide.messages["lost a peer"].weight()
        );
        let follows = [Action::Kill, Action::Pause]
            .map(|it| guide.follows("won an election", &Kind::new(&it, None)));
        assert_eq!(follows, [0.0, 0.5]);
        (0..100).for_each(|_| learn(&mut guide, 0, [""; 0], &injected));
        assert_eq!(guide.text(&mut Dice::new(7)), None);
    }
}
