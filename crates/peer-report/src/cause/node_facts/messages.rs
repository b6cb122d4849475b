//! The distinct errors and warnings that nodes have logged.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use peer_base::text::truncate;
use peer_base::util::sort;

use crate::facts::line::{Line, LineKind};
use crate::foreign::log_groups::Sorted;
use crate::foreign::log_lines::{Level, Logged, structured};
use crate::foreign::printed_panic::printed_location;

/// A message with more bytes keeps only its beginning and its end.
const LONGEST: usize = 200;

/// Lines that report the same error or warning, apart from times, ports and ids.
pub struct Message<'a> {
    pub level: Level,
    /// The lines, oldest first. There is at least one.
    pub lines: Vec<&'a Line>,
}

impl<'a> Message<'a> {
    /// Finds the messages in the lines up to `until` for which `is_read` holds, in the order of
    /// their first lines.
    pub fn all(
        output: &'a [Line],
        sorted: &[Sorted],
        until: Duration,
        is_read: impl Fn(&Line) -> bool,
    ) -> Vec<Self> {
        let (mut all, mut positions, mut panicking) =
            (Vec::<Self>::new(), HashMap::new(), HashSet::new());
        for (
            line,
            Sorted {
                level,
                is_heading,
                group,
            },
        ) in output.iter().zip(sorted)
        {
            // The report shows panics separately. A panic's message is the line after its location.
            let is_panic_message = !panicking.is_empty() && panicking.remove(&line.node);
            if *is_heading {
                panicking.extend(printed_location(&line.text).map(|_| &line.node));
            } else if *level > Level::Info
                && !is_panic_message
                && line.kind == LineKind::Output
                && line.at <= until
                && is_read(line)
            {
                let position = *positions.entry(group).or_insert(all.len());
                all.extend((position == all.len()).then(|| Self {
                    level: *level,
                    lines: Vec::new(),
                }));
                all[position].lines.push(line);
            }
        }
        // `output` lists the lines of a group's nodes after the lines of the test's own nodes.
        all.iter_mut()
            .filter(|it| !it.lines.is_sorted_by_key(|line| line.at))
            .for_each(|it| sort::by_key(&mut it.lines, |line| line.at));
        sort::by_key(&mut all, Self::first);
        all
    }

    pub fn first(&self) -> Duration {
        self.lines[0].at
    }

    pub fn last(&self) -> Duration {
        self.lines[self.lines.len() - 1].at
    }

    /// The message of the first line.
    pub fn text(&self) -> String {
        shortened(Logged::of(&self.lines[0].text).message)
    }

    /// Like [`text`](Self::text), but with the fields of a structured line.
    pub(super) fn with_fields(&self) -> String {
        structured(&self.lines[0].text).map_or_else(|| self.text(), |(_, text)| shortened(text))
    }
}

fn shortened(message: String) -> String {
    if message.len() <= LONGEST {
        return message;
    }
    // The reason often comes last, behind a list of fields.
    let end = truncate::prefix(&message, message.len() - LONGEST / 2).len();
    format!(
        "{} .. {}",
        truncate::prefix(&message, LONGEST / 2),
        &message[end..]
    )
}
