//! A bounded log of output, in which a noisy node cannot displace the output of a quiet one.
//!
//! One half of the limit is for the newest entries, whichever node they come from. The rest is for
//! older entries, and the node that has the most of those loses its oldest. So each node keeps its
//! last entries without a gap, and at least an equal share of that rest.

use std::collections::{BTreeSet, HashMap, VecDeque};

use crate::facts::line::Line;

/// An entry of a [`FairLog`].
pub trait NodeEntry {
    /// The name of the node that the entry belongs to.
    fn node(&self) -> &str;
}

pub struct FairLog<T> {
    max_size: usize,
    newest: Queue<T>,
    /// The older entries, with one queue for each node.
    shares: Vec<Queue<T>>,
    share_index_by_node: HashMap<String, usize>,
    /// The size and the index of each share.
    shares_by_size: BTreeSet<(usize, usize)>,
    /// The size of all entries together.
    size: usize,
}

impl<T: NodeEntry> FairLog<T> {
    /// Creates a log whose entries have at most `max_size` together, in any unit.
    pub fn new(max_size: usize) -> Self {
        Self {
            max_size,
            newest: Queue::new(),
            shares: Vec::new(),
            share_index_by_node: HashMap::new(),
            shares_by_size: BTreeSet::new(),
            size: 0,
        }
    }

    /// Appends an entry of this size, and drops older entries if the log exceeds its limit.
    pub fn push(&mut self, entry: T, size: usize) {
        self.newest.push(SizedEntry { entry, size });
        self.size += size;

        while self.newest.size > self.max_size / 2 {
            self.move_oldest_to_its_share();
        }
        while self.size > self.max_size {
            self.drop_from_largest_share();
        }
    }

    fn move_oldest_to_its_share(&mut self) {
        let oldest = self.newest.pop().expect("a queue with a size has entries");
        let index = self.share_index(oldest.entry.node());

        let share = &mut self.shares[index];
        self.shares_by_size.remove(&(share.size, index));
        share.push(oldest);
        self.shares_by_size.insert((share.size, index));
    }

    /// Returns the index of the node's share, which is created on first use.
    fn share_index(&mut self, node: &str) -> usize {
        if let Some(index) = self.share_index_by_node.get(node) {
            return *index;
        }

        let index = self.shares.len();
        self.shares.push(Queue::new());
        self.share_index_by_node.insert(node.to_owned(), index);
        index
    }

    fn drop_from_largest_share(&mut self) {
        let largest = self.shares_by_size.pop_last();
        let (_, index) = largest.expect("the newest entries alone are within the limit");

        let share = &mut self.shares[index];
        let dropped = share.pop().expect("a queue with a size has entries");
        self.size -= dropped.size;
        self.shares_by_size.insert((share.size, index));
    }

    /// Iterates over the entries. Only those of the same node are in their order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        let queues = self.shares.iter().chain([&self.newest]);
        queues
            .flat_map(|queue| &queue.entries)
            .map(|sized| &sized.entry)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let queues = self.shares.iter_mut().chain([&mut self.newest]);
        queues
            .flat_map(|queue| &mut queue.entries)
            .map(|sized| &mut sized.entry)
    }

    /// Empties the log, and returns its entries in the order of [`Self::iter`].
    pub fn take(&mut self) -> Vec<T> {
        let log = std::mem::replace(self, Self::new(self.max_size));
        let queues = log.shares.into_iter().chain([log.newest]);
        queues
            .flat_map(|queue| queue.entries)
            .map(|sized| sized.entry)
            .collect()
    }
}

struct SizedEntry<T> {
    entry: T,
    size: usize,
}

/// Entries in their order, with the sum of their sizes.
struct Queue<T> {
    entries: VecDeque<SizedEntry<T>>,
    size: usize,
}

impl<T> Queue<T> {
    fn new() -> Self {
        Self {
            entries: VecDeque::new(),
            size: 0,
        }
    }

    fn push(&mut self, entry: SizedEntry<T>) {
        self.size += entry.size;
        self.entries.push_back(entry);
    }

    fn pop(&mut self) -> Option<SizedEntry<T>> {
        let oldest = self.entries.pop_front()?;
        self.size -= oldest.size;
        Some(oldest)
    }
}

/// How much of an output [`select_lines`] keeps.
#[derive(Clone, Copy)]
pub enum OutputLimit {
    Lines(usize),
    Bytes(usize),
}

/// A line that [`select_lines`] has kept, or its note about the lines that it has not.
pub struct SelectedLine {
    /// The position in the whole output. For a note, that of the last line that it stands for.
    pub index: usize,
    pub line: Line,
}

struct IndexedLine<'a> {
    index: usize,
    line: &'a Line,
}

impl NodeEntry for IndexedLine<'_> {
    fn node(&self) -> &str {
        &self.line.node
    }
}

/// Returns the lines of `output` that a [`FairLog`] with this limit keeps, in their order. In
/// addition, one note for each node counts the lines that it has lost.
pub fn select_lines(output: &[Line], limit: OutputLimit) -> Vec<SelectedLine> {
    let (OutputLimit::Lines(max_size) | OutputLimit::Bytes(max_size)) = limit;
    let mut log = FairLog::new(max_size);
    for (index, line) in output.iter().enumerate() {
        let size = match limit {
            OutputLimit::Lines(_) => 1,
            OutputLimit::Bytes(_) => line.printed_length(),
        };
        log.push(IndexedLine { index, line }, size);
    }

    let mut is_kept = vec![false; output.len()];
    for kept in log.iter() {
        is_kept[kept.index] = true;
    }

    let mut dropped_counts = HashMap::<&str, usize>::new();
    for (line, is_kept) in output.iter().zip(&is_kept) {
        if !is_kept {
            *dropped_counts.entry(&line.node).or_default() += line.represented_lines();
        }
    }

    // Go backwards, so that each note takes the place of the last dropped line of its node.
    let mut selected = Vec::new();
    for (index, line) in output.iter().enumerate().rev() {
        if is_kept[index] {
            let line = line.clone();
            selected.push(SelectedLine { index, line });
        } else if let Some(count) = dropped_counts.remove(&*line.node) {
            let line = Line {
                is_shown: line.is_shown,
                ..Line::gap(line.at, &line.node, count)
            };
            selected.push(SelectedLine { index, line });
        }
    }
    selected.reverse();
    selected
}

/// Like [`select_lines`], for a limit in lines and without the positions.
pub fn last_lines(output: &[Line], max_lines: usize) -> Vec<Line> {
    let selected = select_lines(output, OutputLimit::Lines(max_lines));
    selected.into_iter().map(|selected| selected.line).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::facts::line::LineKind;

    /// Returns what remains of numbered lines. Each letter of `nodes` is the node of one line.
    fn remaining(nodes: &str, max_lines: usize) -> Vec<String> {
        let to_line = |(number, node): (usize, char)| Line {
            at: Duration::ZERO,
            node: node.to_string(),
            text: number.to_string(),
            is_shown: false,
            kind: LineKind::Output,
        };
        let output: Vec<Line> = nodes.chars().enumerate().map(to_line).collect();

        let describe = |line: &Line| match line.kind {
            LineKind::Gap(count) => format!("{}-{count}", line.node),
            _ => format!("{}{}", line.node, line.text),
        };
        last_lines(&output, max_lines)
            .iter()
            .map(describe)
            .collect()
    }

    #[test]
    fn a_single_node_gets_the_whole_limit() {
        assert_eq!(remaining("aaa", 3), ["a0", "a1", "a2"]);
        assert_eq!(remaining("aaaaa", 3), ["a-2", "a2", "a3", "a4"]);
    }

    #[test]
    fn the_noisiest_node_loses_its_lines_first() {
        assert_eq!(remaining("qnnnnnnnnn", 4), ["q0", "n-6", "n7", "n8", "n9"]);
        assert_eq!(
            remaining("aaaabbbbbb", 4),
            ["a-3", "a3", "b-3", "b7", "b8", "b9"]
        );
    }

    #[test]
    fn many_earlier_nodes_leave_room_for_the_newest_lines() {
        let lines = remaining("abcdefzzz", 6);
        assert_eq!(lines[lines.len() - 3..], ["z6", "z7", "z8"]);
    }
}
