//! Listens to the lines and the syncs of the nodes, and decides which armed fault an event fires.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Instant;

use glob::Pattern;
use peer_base::util::io_thread;
use peer_runtime::origin::Peer;
use tokio::sync::mpsc;

use super::board::Faults;
use super::damage;
use super::schedule::{Action, Event, Step};
use crate::disk;

/// What a node has just done.
#[derive(Clone, Copy)]
pub(super) enum Sign<'a> {
    Line(&'a str),
    Sync(&'a Path),
}

/// The steps that wait for their events, oldest first.
pub(super) struct Armed<'a> {
    steps: &'a [Step],
    waiting: Vec<(usize, Option<Pattern>)>,
}

impl<'a> Armed<'a> {
    pub(super) fn new(steps: &'a [Step]) -> Self {
        Self { steps, waiting: Vec::new() }
    }

    /// Arms a step in place of the earlier steps with its event. So the faults of a rare event do not pile up.
    pub(super) fn arm(&mut self, index: usize) {
        let step = &self.steps[index];
        self.waiting
            .retain(|(other, _)| self.steps[*other].event() != step.event() || self.steps[*other].at == step.at);
        self.waiting.push((index, pattern_of(step)));
    }

    pub(super) fn disarm(&mut self) {
        self.waiting.clear();
    }

    /// Removes and returns the step that a sign of the node `source` fires. A step keeps waiting while that node's last
    /// such event has a fault on the board. A custom fault also waits for any other custom fault.
    pub(super) fn fire(
        &mut self,
        sign: Sign<'_>,
        source: usize,
        board: &Faults,
        can_hit: impl Fn(&Step) -> bool,
    ) -> Option<usize> {
        let position = self.waiting.iter().position(|(index, pattern)| {
            let step = &self.steps[*index];
            let matches = match (sign, step.event(), pattern) {
                (Sign::Line(line), Some(Event::Line(text)), _) => line.contains(text),
                (Sign::Sync(path), _, Some(pattern)) => damage::matches(pattern, path),
                _ => false,
            };
            matches
                && can_hit(step)
                && !board.0.iter().any(|(other, entry)| {
                    entry.source == Some(source) && self.steps[*other].event() == step.event()
                        || entry.is_custom && matches!(step.action, Action::Custom(_))
                })
        });
        Some(self.waiting.remove(position?).0)
    }
}

fn pattern_of(step: &Step) -> Option<Pattern> {
    // The pattern was checked with its step.
    if let Some(Event::Sync(pattern)) = step.event() { damage::pattern(pattern).ok() } else { None }
}

/// Calls `heard` with each line of the nodes, and with each sync if `hears_syncs` is set. It also gets the rank of the
/// node and the time.
pub(super) async fn listen(nodes: &[Peer], hears_syncs: bool, heard: impl Fn(Sign<'_>, usize, Instant)) -> Infallible {
    let (sender, mut syncs) = mpsc::unbounded_channel::<(PathBuf, usize, Instant)>();
    let mut listeners: Vec<Pin<Box<_>>> = Vec::new();
    for (rank, node) in nodes.iter().enumerate() {
        if hears_syncs && let Ok(device) = disk::device(node, "when_synced") {
            let sender = sender.clone();
            device.follow_syncs(Box::new(move |path| sender.send((path.to_owned(), rank, Instant::now())).is_ok()));
        }
        let heard = &heard;
        listeners.push(Box::pin(node.handle.follow_lines(move |line, at| match line.text() {
            text if text.contains('\x1b') => heard(Sign::Line(&line.plain_text()), rank, at),
            text => heard(Sign::Line(text), rank, at),
        })));
    }
    loop {
        tokio::select! {
            biased;
            Some(never) = io_thread::next(&mut listeners) => return never,
            Some((path, rank, at)) = syncs.recv() => heard(Sign::Sync(&path), rank, at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::board::Board;
    use crate::nemesis::file::parse;

    fn steps(lines: &str) -> Vec<Step> {
        parse(&format!("peer schedule 4\n{lines}\nend"), |_| Ok(())).unwrap().steps
    }

    fn armed(steps: &[Step]) -> Armed<'_> {
        let mut armed = Armed::new(steps);
        (0..steps.len()).for_each(|index| armed.arm(index));
        armed
    }

    #[test]
    fn each_step_fires_once_and_only_for_its_event() {
        let steps = steps("kill it for 1s when Won\npause it for 1s when Won\nkill it for 1s when synced wal/*");
        let (mut armed, won) = (armed(&steps), Sign::Line("n1: Won election"));
        let others = [Sign::Line("won wal/1"), Sign::Sync("Won".as_ref()), Sign::Sync("wal/1/2".as_ref())];
        let signs = others.into_iter().chain([won, Sign::Sync("wal/1".as_ref()), won, won]);
        let fired: Vec<_> = signs.map(|sign| armed.fire(sign, 0, &Faults::default(), |_| true)).collect();
        assert_eq!(fired, [None, None, None, Some(0), Some(2), Some(1), None]);
    }

    #[test]
    fn a_later_step_replaces_only_those_with_its_event() {
        let steps = steps("kill it for 1s when a\nkill it for 1s when b\nwait 1s\nkill it for 1s when a");
        let mut armed = armed(&steps);
        let fired = ["a", "a", "b"].map(|line| armed.fire(Sign::Line(line), 0, &Faults::default(), |_| true));
        assert_eq!(fired, [Some(2), None, Some(1)]);
    }

    #[test]
    fn a_step_waits_for_the_same_node_and_for_another_custom_fault() {
        let steps = steps("custom x it for 1s when a\npause it for 1s when a\ncustom x it for 1s when b");
        let (mut armed, board) = (armed(&steps), Board::default());
        let mut fire = |line, source| board.read(|faults| armed.fire(Sign::Line(line), source, faults, |_| true));
        board.add(fire("a", 0).unwrap(), true, Some(0));
        assert_eq!([fire("a", 0), fire("b", 1), fire("a", 1)], [None, None, Some(1)]);
        board.remove(0);
        assert_eq!(fire("b", 1), Some(2));
    }
}
