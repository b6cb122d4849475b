//! Finds the rare log messages and the synced files of one round.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::time::Duration;

use glob::Pattern;
use peer_base::text::truncate;
use peer_disk::Moment;
use peer_report::foreign::log_groups;
use peer_report::foreign::log_lines::{Logged, pattern};

use crate::nemesis::injection::Injection;
use crate::nemesis::nodes::triggers::{self, Sign};
use crate::nemesis::schedule::Event;

/// How many lines of a round are read, and how many bytes of each.
const LINES: usize = 50_000;
const LINE_BYTES: usize = 500;
/// How many patterns of synced files a round counts.
const PATTERNS: usize = 50;
/// A rare message appears at most this often per node and fault.
const RARE: usize = 2;
/// A word with up to so many values names a state, as in "became leader", and each value makes its
/// own message.
const STATES: usize = 8;
/// How long after its end a fault may still cause a message.
const AFTERMATH: Duration = Duration::from_secs(1);
/// Lines of one node with less time between them are a burst, whose order says nothing new.
const BURST: Duration = Duration::from_millis(20);
/// The least and the most bytes of the text of a trigger.
const TEXT: (usize, usize) = (8, 80);

/// The first lines that the nodes have printed in one round, and the numbers of their syncs.
#[derive(Default)]
pub(crate) struct Log {
    lines: Vec<LogEntry>,
    syncs: BTreeMap<String, usize>,
}

struct LogEntry {
    text: String,
    rank: usize,
    at: Duration,
}

impl Log {
    pub(crate) fn add(&mut self, sign: Sign<'_>, rank: usize, at: Duration) {
        match sign {
            Sign::Line(line) if self.lines.len() < LINES => {
                self.lines.push(LogEntry {
                    text: truncate::prefix(line, LINE_BYTES).to_owned(),
                    rank,
                    at,
                });
            }
            Sign::Sync(Moment::After, path) => {
                let pattern = pattern_of(path);
                if self.syncs.len() < PATTERNS || self.syncs.contains_key(&pattern) {
                    *self.syncs.entry(pattern).or_default() += 1;
                }
            }
            _ => {}
        }
    }
}

/// Returns a glob that matches the path with any decimal or hexadecimal numbers in it.
fn pattern_of(path: &Path) -> String {
    let letters: Vec<char> = Pattern::escape(&path.to_string_lossy()).chars().collect();
    let runs = letters.chunk_by(|one, next| one.is_ascii_hexdigit() && next.is_ascii_hexdigit());
    runs.flat_map(|run| {
        if run.iter().any(char::is_ascii_digit) {
            &['*']
        } else {
            run
        }
    })
    .collect()
}

pub(crate) struct Sightings {
    /// In the order of their times.
    pub(crate) lines: Vec<Rare>,
    /// How often the files with each pattern were synced.
    pub(crate) syncs: BTreeMap<String, usize>,
}

impl Sightings {
    pub(crate) fn of(Log { lines, mut syncs }: Log, injected: &[Injection]) -> Self {
        syncs.retain(|pattern, _| triggers::pattern(pattern).is_ok());
        Self {
            lines: rare(&lines, injected),
            syncs,
        }
    }

    /// Counts the events, which are named as in a schedule.
    pub(crate) fn counts(&self) -> BTreeMap<String, usize> {
        let synced = |pattern: &String| Event::Sync(Moment::After, pattern.clone()).to_string();
        let mut counts: BTreeMap<_, _> = self
            .syncs
            .iter()
            .map(|(pattern, count)| (synced(pattern), *count))
            .collect();
        self.lines.iter().for_each(|line| {
            *counts
                .entry(Event::Line(line.text.clone()).to_string())
                .or_default() += 1
        });
        counts
    }

    /// Returns the texts that each restarted node has printed first.
    pub(super) fn boots(&self, injected: &[Injection]) -> Vec<BTreeSet<&String>> {
        let ends = injected.iter().filter(|it| it.played.action.ends_process());
        let boots = ends
            .flat_map(|end| end.ranks.iter().map(move |rank| (end, *rank)))
            .map(|(end, rank)| {
                self.lines
                    .iter()
                    .filter(|line| line.rank == rank && may_cause(end, line.at))
                    .map(|line| &line.text)
                    .collect()
            });
        boots
            .filter(|texts: &BTreeSet<_>| !texts.is_empty())
            .collect()
    }
}

pub(super) fn may_cause(injection: &Injection, at: Duration) -> bool {
    injection.began <= at
        && injection
            .healed
            .is_none_or(|healed| at <= healed + AFTERMATH)
}

/// A line whose message is rare.
pub(crate) struct Rare {
    /// A text with which a trigger finds the message.
    pub(crate) text: String,
    pub(crate) rank: usize,
    pub(crate) at: Duration,
    /// Whether most lines with this message have followed a fault.
    pub(super) follows_faults: bool,
    /// Whether the node printed another rare line just after it.
    pub(super) is_in_burst: bool,
}

/// Groups the lines by their message. `most` is the greatest size of a rare group.
fn grouped(lines: &[LogEntry], most: usize) -> Vec<Vec<&LogEntry>> {
    let (mut similar, mut groups) = (BTreeMap::<usize, Vec<&LogEntry>>::new(), Vec::new());
    for (line, sorted) in lines
        .iter()
        .zip(log_groups::sort(lines.iter().map(|line| &*line.text)))
    {
        similar.entry(sorted.group).or_default().push(line);
    }
    for group in similar.into_values() {
        let mut variants = BTreeMap::<String, Vec<&LogEntry>>::new();
        for line in group.iter().filter(|_| group.len() <= STATES * most) {
            variants
                .entry(pattern(&Logged::of(&line.text).message))
                .or_default()
                .push(line);
        }
        if (1..=STATES).contains(&variants.len()) {
            groups.extend(variants.into_values())
        } else {
            groups.push(group)
        }
    }
    groups
}

fn rare(lines: &[LogEntry], injected: &[Injection]) -> Vec<Rare> {
    let nodes = lines
        .iter()
        .map(|line| line.rank + 1)
        .max()
        .unwrap_or_default();
    let most = RARE * nodes * injected.len();
    let groups = grouped(lines, most);
    let text_of = |group: &[&LogEntry]| {
        let follows = |line: &&&LogEntry| {
            injected
                .iter()
                .any(|injection| may_cause(injection, line.at))
        };
        let text = (group.len() <= most).then(|| shared_text(group))??;
        // The text may be a part of a frequent message, too.
        let matching = groups
            .iter()
            .filter(|other| other.len() > most && other[0].text.contains(&text));
        (matching.count() == 0)
            .then(|| (text, 2 * group.iter().filter(follows).count() > group.len()))
    };
    let (mut rare, mut next_of_node) = (Vec::new(), HashMap::new());
    for (group, (text, follows_faults)) in groups
        .iter()
        .filter_map(|group| Some((group, text_of(group)?)))
    {
        let of = |line: &&LogEntry| Rare {
            text: text.clone(),
            rank: line.rank,
            at: line.at,
            follows_faults,
            is_in_burst: false,
        };
        rare.extend(group.iter().map(of));
    }
    rare.sort_by_key(|line| line.at);
    for line in rare.iter_mut().rev() {
        line.is_in_burst = next_of_node
            .insert(line.rank, line.at)
            .is_some_and(|next| next - line.at < BURST);
    }
    rare
}

/// Returns the longest run of words that all these lines have in their message. Words with digits
/// are values.
fn shared_text(group: &[&LogEntry]) -> Option<String> {
    let message = Logged::of(&group[0].text).message;
    let words: Vec<&str> = message.split(' ').collect();
    let is_shared = |text: &str| group.iter().all(|line| line.text.contains(text));
    let is_value = |word: &&str| {
        word.contains(|it: char| it.is_ascii_digit() || it.is_control()) || !is_shared(word)
    };
    let runs = words
        .split(is_value)
        .map(|run| truncate::prefix(run.join(" ").trim(), TEXT.1).to_owned());
    runs.filter(|text| text.len() >= TEXT.0 && is_shared(text))
        .rev()
        .max_by_key(String::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pattern_of_a_file_matches_its_successors() {
        for (path, pattern) in [
            ("snap/00000002-000000af.snap", "snap/*-*.snap"),
            ("wal7", "wal*"),
            ("a[x]", "a[[]x[]]"),
            (".", "."),
        ] {
            assert_eq!(pattern_of(path.as_ref()), pattern);
            assert!(triggers::pattern(pattern).unwrap().matches(path), "{path}");
        }
    }
}
