//! Listens to the lines and the syncs of the nodes, and decides which armed fault an event fires.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use glob::Pattern;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_disk::{Moment, SyncHold};
use peer_runtime::control::peer::Peer;
use tokio::sync::mpsc;

use super::board::Faults;
use super::damage;
use crate::disk;
use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::schedule::{Action, Event, Step};

/// What a node has just done.
#[derive(Clone, Copy)]
pub(crate) enum Sign<'a> {
    Line(&'a str),
    Sync(Moment, &'a Path),
}

/// The node and the time of a sign.
pub(crate) struct Source {
    pub(crate) rank: usize,
    pub(crate) at: Instant,
    /// Set if the sign is a sync that waits.
    pub(crate) hold: Option<Arc<SyncHold>>,
}

/// The syncs that the armed steps hold. The threads of the disks read this list.
pub(crate) type Wanted = Arc<Mutex<Vec<(Moment, Pattern)>>>;

/// The steps that wait for their events, oldest first.
pub(crate) struct Armed<'a> {
    steps: &'a [Step],
    waiting: Vec<(usize, Option<(Moment, Pattern)>)>,
    pub(crate) wanted: Wanted,
}

impl<'a> Armed<'a> {
    pub(crate) fn new(steps: &'a [Step]) -> Self {
        Self {
            steps,
            waiting: Vec::new(),
            wanted: Arc::default(),
        }
    }

    /// Arms a step in place of the earlier steps with its event. So the faults of a rare event do
    /// not pile up.
    pub(crate) fn arm(&mut self, index: usize) {
        let step = &self.steps[index];
        self.waiting.retain(|(other, _)| {
            self.steps[*other].event() != step.event() || self.steps[*other].at == step.at
        });
        self.waiting.push((index, sync_of(step)));
        self.update_wanted();
    }

    pub(crate) fn disarm(&mut self) {
        self.waiting.clear();
        self.update_wanted();
    }

    fn update_wanted(&self) {
        let holding = self
            .waiting
            .iter()
            .filter(|(index, _)| self.steps[*index].holds_sync());
        *self.wanted.lock() = holding.filter_map(|(_, sync)| sync.clone()).collect();
    }

    /// Removes and returns the step that a sign of the node `source` fires. A step keeps waiting
    /// while that node's last such event has a fault on the board. A custom fault also waits for
    /// any other custom fault.
    pub(crate) fn fire(
        &mut self,
        sign: Sign<'_>,
        source: usize,
        board: &Faults,
        can_hit: impl Fn(&Step) -> bool,
    ) -> Option<usize> {
        let position = self.waiting.iter().position(|(index, sync)| {
            let step = &self.steps[*index];
            let matches = match (sign, step.event(), sync) {
                (Sign::Line(line), Some(Event::Line(text)), _) => line.contains(text),
                (Sign::Sync(moment, path), _, Some(sync)) => is_match(sync, moment, path),
                _ => false,
            };
            matches
                && can_hit(step)
                && !board.0.iter().any(|(other, entry)| {
                    entry.source == Some(source) && self.steps[*other].event() == step.event()
                        || entry.is_custom && matches!(step.action, Action::Custom(_))
                })
        });
        let (index, _) = self.waiting.remove(position?);
        self.update_wanted();
        Some(index)
    }
}

/// Parses the pattern of a sync.
pub(crate) fn pattern(text: &str) -> Result<Pattern, BadFault> {
    if text == "." {
        Pattern::new(text).map_err(|error| BadFault::Pattern(error.msg))
    } else {
        damage::pattern(text)
    }
}

fn sync_of(step: &Step) -> Option<(Moment, Pattern)> {
    let Event::Sync(moment, text) = step.event()? else {
        return None;
    };
    // The pattern was checked with its step.
    Some((*moment, pattern(text).ok()?))
}

fn is_match((wanted, pattern): &(Moment, Pattern), moment: Moment, path: &Path) -> bool {
    *wanted == moment && damage::matches(pattern, path)
}

/// Calls `heard` with each line of the nodes, and with each sync if `wanted` is set.
pub(crate) async fn listen(
    nodes: &[Peer],
    wanted: Option<Wanted>,
    heard: impl Fn(Sign<'_>, Source),
) -> Infallible {
    let (sender, mut syncs) = mpsc::unbounded_channel::<(PathBuf, Moment, Source)>();
    let mut listeners: Vec<Pin<Box<_>>> = Vec::new();
    for (rank, node) in nodes.iter().enumerate() {
        if let Some(wanted) = wanted.clone()
            && let Ok(device) = disk::device(node, "when_synced")
        {
            let sender = sender.clone();
            device.follow_syncs(Box::new(move |path, moment, hold| {
                let hold = wanted
                    .lock()
                    .iter()
                    .any(|sync| is_match(sync, moment, path))
                    .then(|| Arc::clone(hold));
                sender
                    .send((
                        path.to_owned(),
                        moment,
                        Source {
                            rank,
                            at: Instant::now(),
                            hold,
                        },
                    ))
                    .is_ok()
            }));
        }
        let heard = &heard;
        listeners.push(Box::pin(node.handle.follow_lines(
            move |line, at| match line.text() {
                text if text.contains('\x1b') => heard(
                    Sign::Line(&line.plain_text()),
                    Source {
                        rank,
                        at,
                        hold: None,
                    },
                ),
                text => heard(
                    Sign::Line(text),
                    Source {
                        rank,
                        at,
                        hold: None,
                    },
                ),
            },
        )));
    }
    loop {
        tokio::select! {
            biased;
            Some(never) = io_thread::next_completed(&mut listeners) => return never,
            Some((path, moment, source)) = syncs.recv() => heard(Sign::Sync(moment, &path), source),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::parse;
    use crate::nemesis::nodes::board::Board;

    fn steps(lines: &str) -> Vec<Step> {
        parse(&format!("peer schedule 4\n{lines}\nend"), |_| Ok(()))
            .unwrap()
            .steps
    }

    fn armed(steps: &[Step]) -> Armed<'_> {
        let mut armed = Armed::new(steps);
        (0..steps.len()).for_each(|index| armed.arm(index));
        armed
    }

    #[test]
    fn each_step_fires_once_and_only_for_its_event() {
        let steps = steps(
            "kill it for 1s when Won\npause it for 1s when Won\nkill it for 1s when synced wal/*",
        );
        let (mut armed, won) = (armed(&steps), Sign::Line("n1: Won election"));
        let synced = |path: &'static str| Sign::Sync(Moment::After, path.as_ref());
        let syncing = Sign::Sync(Moment::Before, "wal/1".as_ref());
        assert_eq!(armed.wanted.lock().len(), 1);
        let others = [
            Sign::Line("won wal/1"),
            synced("Won"),
            synced("wal/1/2"),
            syncing,
        ];
        let signs = others.into_iter().chain([won, synced("wal/1"), won, won]);
        let fired: Vec<_> = signs
            .map(|sign| armed.fire(sign, 0, &Faults::default(), |_| true))
            .collect();
        assert_eq!(
            fired,
            [None, None, None, None, Some(0), Some(2), Some(1), None]
        );
        assert!(armed.wanted.lock().is_empty());
    }

    #[test]
    fn a_later_step_replaces_only_those_with_its_event() {
        let steps =
            steps("kill it for 1s when a\nkill it for 1s when b\nwait 1s\nkill it for 1s when a");
        let mut armed = armed(&steps);
        let fired = ["a", "a", "b"]
            .map(|line| armed.fire(Sign::Line(line), 0, &Faults::default(), |_| true));
        assert_eq!(fired, [Some(2), None, Some(1)]);
    }

    #[test]
    fn a_step_waits_for_the_same_node_and_for_another_custom_fault() {
        let steps =
            steps("custom x it for 1s when a\npause it for 1s when a\ncustom x it for 1s when b");
        let (mut armed, board) = (armed(&steps), Board::default());
        let mut fire = |line, source| {
            board.read(|faults| armed.fire(Sign::Line(line), source, faults, |_| true))
        };
        board.add(fire("a", 0).unwrap(), true, Some(0));
        assert_eq!(
            [fire("a", 0), fire("b", 1), fire("a", 1)],
            [None, None, Some(1)]
        );
        board.remove(0);
        assert_eq!(fire("b", 1), Some(2));
    }
}
