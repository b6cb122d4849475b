//! Learns from the rounds of a campaign which log messages make good triggers, and which faults lead somewhere new.
//!
//! A message is a candidate if it is rare and follows faults, as the messages of an election or a recovery do. The best
//! candidates appear in most rounds, but seldom in each. A round with a trigger also gets a fault that its message has
//! followed.
//!
//! A fault has led somewhere new if a rare message, or an order of two such messages, appears for the first time while it
//! is in effect or just after it. The chances of faults and triggers grow with how often they have done that.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use peer_base::util::truncate;
use peer_report::foreign::log_groups;
use peer_report::foreign::log_lines::Logged;

use super::dice::Dice;
use super::injection::Injection;
use super::schedule::{Action, Event};

/// How many lines of a round are read, and how many bytes of each.
const LINES: usize = 50_000;
const LINE_BYTES: usize = 500;
/// How many messages are kept as candidates, and how many messages and orders as known.
const CANDIDATES: usize = 200;
const KNOWN: usize = 100_000;
/// A rare message appears at most this often per node and fault.
const RARE: usize = 2;
/// How long after its end a fault may still cause a message.
const AFTERMATH: Duration = Duration::from_secs(1);
/// Lines of one node with less time between them are a burst, such as that of a boot. A fault can hardly fall between
/// them, so only the last one counts.
const BURST: Duration = Duration::from_millis(20);
/// The least and the most bytes of the text of a trigger.
const TEXT: (usize, usize) = (8, 80);
/// Each round keeps this share of the earlier scores, because what was new becomes familiar.
const MEMORY: f64 = 0.95;
/// A candidate makes room for another when its count of rounds has faded to this.
const FORGOTTEN: f64 = 0.05;

/// The first lines that the nodes have printed in one round.
#[derive(Default)]
pub(crate) struct Log(Vec<Entry>);

struct Entry {
    text: String,
    rank: usize,
    at: Duration,
}

impl Log {
    pub(super) fn add(&mut self, line: &str, rank: usize, at: Duration) {
        if self.0.len() < LINES {
            self.0.push(Entry { text: truncate::start(line, LINE_BYTES).to_owned(), rank, at });
        }
    }
}

#[derive(Default)]
pub(crate) struct Guide {
    /// The candidates for triggers, by their text.
    messages: BTreeMap<String, Message>,
    faults: BTreeMap<Kind, Score>,
    /// The hashes of the rare messages so far, and of their orders.
    known: HashSet<u64>,
}

/// The action of a fault, and the role of its node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind(String, Option<String>);

impl Kind {
    pub(super) fn new(action: &Action, role: Option<&str>) -> Self {
        Self(action.configured(), role.map(str::to_lowercase))
    }

    fn of(injection: &Injection) -> Self {
        Self::new(&injection.played.action, injection.roles.first().map(String::as_str))
    }
}

#[derive(Default)]
struct Message {
    score: Score,
    /// In how many rounds and lines it has appeared, and how many of those lines have ended a burst.
    rounds: f64,
    lines: f64,
    ends: f64,
    /// How often it has followed each kind of fault that had no trigger.
    causes: BTreeMap<Kind, f64>,
}

impl Message {
    fn weight(&self) -> f64 {
        let (seldom, is_last) = (self.rounds / self.lines, self.ends / self.lines);
        self.score.weight() * self.rounds * seldom * is_last
    }
}

/// How often something was used, and how often it has led somewhere new.
#[derive(Clone, Copy, Default)]
struct Score {
    uses: f64,
    news: f64,
}

impl Score {
    fn add(&mut self, is_new: bool) {
        *self = Self { uses: self.uses + 1.0, news: self.news + f64::from(is_new) };
    }

    /// Between 0 and 1. What was never used has the full weight.
    fn weight(self) -> f64 {
        (self.news + 1.0) / (self.uses + 1.0)
    }
}

impl Guide {
    pub(super) fn weight(&self, fault: &Kind) -> f64 {
        self.faults.get(fault).copied().unwrap_or_default().weight()
    }

    /// Chooses the text of a trigger. The choice counts as a use, so a message that no longer appears loses weight.
    pub(super) fn text(&mut self, dice: &mut Dice) -> Option<String> {
        let chosen = dice.weighted(self.messages.values().map(Message::weight))?;
        let (text, message) = self.messages.iter_mut().nth(chosen)?;
        message.score.add(false);
        Some(text.clone())
    }

    /// Returns how often the message with this text has followed such a fault, for each use of that fault.
    pub(super) fn follows(&self, text: &str, fault: &Kind) -> f64 {
        let followed = self.messages.get(text).and_then(|message| message.causes.get(fault));
        followed.zip(self.faults.get(fault)).map_or(0.0, |(followed, score)| followed / (score.uses + 1.0))
    }

    pub(crate) fn learn(&mut self, Log(mut lines): Log, injected: &[Injection]) {
        self.fade();
        lines.sort_by_key(|line| line.at);
        let rare = rare(&lines, injected);
        self.count(&rare, injected);
        let (mut news, mut previous) = (Vec::new(), None);
        for Rare { text, rank, at, is_in_burst } in &rare {
            let order = previous.filter(|_| !is_in_burst).map(|(earlier, of)| (earlier, of == rank, text));
            if self.is_new(text) | order.is_some_and(|order| self.is_new(order)) {
                news.push(*at);
            }
            previous = (!is_in_burst).then_some((text, rank)).or(previous);
        }
        for injection in injected {
            let is_new = news.iter().any(|at| may_cause(injection, *at));
            self.faults.entry(Kind::of(injection)).or_default().add(is_new);
            if let Some(Event::Line(text)) = injection.played.event() {
                self.messages.get_mut(text).into_iter().for_each(|message| message.score.add(is_new));
            }
        }
    }

    fn fade(&mut self) {
        for Message { score: Score { uses, news }, rounds, lines, ends, causes } in self.messages.values_mut() {
            [uses, news, rounds, lines, ends].into_iter().chain(causes.values_mut()).for_each(|count| *count *= MEMORY);
        }
        self.messages.retain(|_, message| message.rounds > FORGOTTEN);
        self.faults.values_mut().flat_map(|Score { uses, news }| [uses, news]).for_each(|count| *count *= MEMORY);
    }

    /// Adds the rare lines of a round to the candidates.
    fn count(&mut self, rare: &[Rare], injected: &[Injection]) {
        let ending = rare.iter().filter(|line| !line.is_in_burst).map(|line| &line.text);
        for text in ending {
            if self.messages.len() < CANDIDATES {
                self.messages.entry(text.clone()).or_default();
            }
        }
        let mut seen = HashSet::new();
        for Rare { text, at, is_in_burst, .. } in rare {
            let Some(message) = self.messages.get_mut(text) else { continue };
            message.rounds += f64::from(seen.insert(text));
            message.lines += 1.0;
            message.ends += f64::from(!is_in_burst);
            let causes = injected.iter().filter(|it| it.played.trigger.is_none() && may_cause(it, *at));
            causes.for_each(|cause| *message.causes.entry(Kind::of(cause)).or_default() += 1.0);
        }
    }

    fn is_new(&mut self, what: impl Hash) -> bool {
        let mut hasher = DefaultHasher::new();
        what.hash(&mut hasher);
        self.known.len() < KNOWN && self.known.insert(hasher.finish())
    }
}

fn may_cause(injection: &Injection, at: Duration) -> bool {
    injection.began <= at && injection.healed.is_none_or(|healed| at <= healed + AFTERMATH)
}

/// A line whose message is rare and follows faults.
struct Rare {
    /// A text with which a trigger finds the message.
    text: String,
    rank: usize,
    at: Duration,
    /// Whether the node printed another rare line just after it.
    is_in_burst: bool,
}

fn rare(lines: &[Entry], injected: &[Injection]) -> Vec<Rare> {
    let sorted = log_groups::sort(lines.iter().map(|line| &*line.text));
    let mut groups = HashMap::<usize, Vec<&Entry>>::new();
    lines.iter().zip(&sorted).for_each(|(line, it)| groups.entry(it.group).or_default().push(line));
    let nodes = lines.iter().map(|line| line.rank + 1).max().unwrap_or_default();
    let most = RARE * nodes * injected.len();
    let text_of = |group: &[&Entry]| {
        let follows = |line: &&&Entry| injected.iter().any(|injection| may_cause(injection, line.at));
        let text = (group.len() <= most && 2 * group.iter().filter(follows).count() > group.len())
            .then(|| shared_text(group))??;
        // The text may be a part of a frequent message, too.
        let matching = groups.values().filter(|other| other.len() > most && other[0].text.contains(&text));
        (matching.count() == 0).then_some(text)
    };
    let texts: HashMap<usize, String> = groups.iter().filter_map(|(id, group)| Some((*id, text_of(group)?))).collect();
    let (mut rare, mut last_of_node) = (Vec::<Rare>::new(), HashMap::new());
    for (Entry { rank, at, .. }, text) in
        lines.iter().zip(&sorted).filter_map(|(line, it)| Some((line, texts.get(&it.group)?)))
    {
        if let Some(last) = last_of_node.insert(*rank, rare.len()) {
            rare[last].is_in_burst = *at - rare[last].at < BURST;
        }
        rare.push(Rare { text: text.clone(), rank: *rank, at: *at, is_in_burst: false });
    }
    rare
}

/// Returns the longest run of words that all these lines have in their message. Words with digits are values.
fn shared_text(group: &[&Entry]) -> Option<String> {
    let message = Logged::of(&group[0].text).message;
    let words: Vec<&str> = message.split(' ').collect();
    let is_shared = |text: &str| group.iter().all(|line| line.text.contains(text));
    let is_value = |word: &&str| word.contains(|it: char| it.is_ascii_digit() || it.is_control()) || !is_shared(word);
    let runs = words.split(is_value).map(|run| truncate::start(run.join(" ").trim(), TEXT.1).to_owned());
    runs.filter(|text| text.len() >= TEXT.0 && is_shared(text)).rev().max_by_key(String::len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;

    fn injection(line: &str, second: u64) -> Injection {
        let played = parse(&format!("peer schedule 4\n{line}\nend"), |_| Ok(())).unwrap().steps.remove(0);
        let began = Duration::from_secs(second);
        Injection {
            index: 0,
            roles: Vec::new(),
            took_effect: true,
            began,
            healed: Some(began + played.lasting),
            played,
        }
    }

    /// Each line begins with its time in milliseconds. All are of one node.
    fn log(lines: impl IntoIterator<Item: ToString>) -> Log {
        let mut log = Log::default();
        for line in lines.into_iter().map(|line| line.to_string()) {
            log.add(&line, 0, Duration::from_millis(line.split(' ').next().unwrap().parse().unwrap()));
        }
        log
    }

    #[test]
    fn a_candidate_is_rare_follows_a_fault_and_ends_its_burst() {
        let rare = [
            "100 INFO compacting the log",
            "1100 INFO n2 Won election for term 3, becoming leader",
            "1500 INFO starting the server",
            "1501 INFO reading the configuration",
            "1502 INFO listening on port 80",
            "1600 INFO 7 served a request",
            "1700 INFO 1 2 3",
        ];
        let frequent = (1800..1900).map(|at| format!("{at} INFO served a request for {at} bytes"));
        let mut guide = Guide::default();
        guide.learn(log(frequent.chain(rare.map(String::from))), &[injection("kill 0 for 1s", 1)]);
        assert!(
            guide.messages.keys().eq(["Won election for term", "listening on port"]),
            "{:?}",
            guide.messages.keys()
        );
    }

    #[test]
    fn what_leads_to_new_messages_or_orders_gains_weight() {
        let mut guide = Guide::default();
        let injected = [injection("kill 0 for 1s", 1), injection("pause it for 1s when \"lost the leader\"", 5)];
        for later in [["elected a leader", "took a snapshot"], ["took a snapshot", "elected a leader"]] {
            let lines = ["1100 lost the leader".to_owned(), format!("5100 {}", later[0]), format!("5200 {}", later[1])];
            guide.learn(log(lines), &injected);
        }
        assert!(
            guide.weight(&Kind::new(&Action::Pause, None)) == 1.0
                && guide.weight(&Kind::new(&Action::Kill, None)) < 0.7
        );
        guide.learn(log(["1100 lost the leader"]), &injected);
        assert!(guide.messages["lost the leader"].score.weight() < guide.messages["took a snapshot"].score.weight());
    }

    #[test]
    fn a_message_that_is_seldom_in_its_round_is_preferred_and_its_fault_is_known() {
        let (mut guide, injected) = (Guide::default(), [injection("kill 0 for 1s", 1), injection("pause 0 for 1s", 5)]);
        guide.learn(
            log(["1100 lost a peer", "1200 lost a peer", "1300 lost a peer", "5100 won an election"]),
            &injected,
        );
        assert!(guide.messages["won an election"].weight() > 2.0 * guide.messages["lost a peer"].weight());
        let follows = [Action::Kill, Action::Pause].map(|it| guide.follows("won an election", &Kind::new(&it, None)));
        assert_eq!(follows, [0.0, 0.5]);
        (0..100).for_each(|_| guide.learn(Log::default(), &injected));
        assert_eq!(guide.text(&mut Dice::new(7)), None);
    }
}
