//! The last output of one peer.

use std::collections::VecDeque;

use super::crashes;

/// Number of bytes of a peer's output that are kept for reports.
pub(crate) const DEFAULT_TAIL_BYTES: usize = 64 << 10;

/// The newest bytes that a peer printed.
#[derive(Debug)]
pub(crate) struct OutputTail {
    bytes: VecDeque<u8>,
    max_bytes: usize,
}

impl Default for OutputTail {
    fn default() -> Self {
        Self::with_limit(DEFAULT_TAIL_BYTES)
    }
}

impl OutputTail {
    /// Creates a buffer that keeps only the newest `max_bytes` bytes.
    pub(crate) fn with_limit(max_bytes: usize) -> Self {
        Self {
            bytes: VecDeque::new(),
            max_bytes,
        }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        let bytes = &bytes[bytes.len().saturating_sub(self.max_bytes)..];
        let excess = (self.bytes.len() + bytes.len()).saturating_sub(self.max_bytes);
        self.bytes.drain(..excess);
        self.bytes.extend(bytes);
    }

    /// Like [`push`](Self::push), but begins a new line if the last one is incomplete.
    pub(crate) fn push_line(&mut self, bytes: &[u8]) {
        if self.bytes.back().is_some_and(|last| *last != b'\n') {
            self.push(b"\n");
        }
        self.push(bytes);
    }

    #[cfg(hosts)]
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
    }

    pub(crate) fn text(&self) -> String {
        let (front, back) = self.bytes.as_slices();
        String::from_utf8_lossy(&[front, back].concat()).into_owned()
    }

    /// Returns the last `count` lines. If a crash message begins before those lines, returns two
    /// halves instead: the first lines of the crash message, and the last lines of the output.
    pub(crate) fn last_lines(&self, count: usize) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        let (earlier, last) = lines.split_at(lines.len().saturating_sub(count));

        // One search in all lines is much faster than one in each line.
        if !crashes::may_have_report(&text) {
            return last.join("\n");
        }

        let begins_report = |line: &&str| crashes::begins_report(line);
        let shows_newest_report = last.iter().any(begins_report);
        if shows_newest_report {
            return last.join("\n");
        }
        let Some(report_start) = earlier.iter().rposition(begins_report) else {
            return last.join("\n");
        };

        let half = count / 2;
        let omitted_count = lines.len() - report_start - count;
        let omission = format!("[{omitted_count} lines are left out here]");

        let mut shown = lines[report_start..report_start + half].to_vec();
        shown.push(&omission);
        shown.extend(&last[half..]);
        shown.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(numbers: std::ops::Range<u32>) -> Vec<String> {
        numbers.map(|number| format!("line {number}")).collect()
    }

    fn last(lines: &[String], count: usize) -> Vec<String> {
        let mut tail = OutputTail::default();
        tail.push(lines.join("\n").as_bytes());
        tail.last_lines(count).lines().map(str::to_owned).collect()
    }

    #[test]
    fn the_cause_is_shown_besides_the_last_lines() {
        let mut output = lines(0..100);
        output[97] = "thread 'main' panicked at src/main.rs:1:2:".to_owned();
        assert_eq!(last(&output, 4), output[96..], "it is one of the last ones");

        output.swap(97, 20);
        let left_out = ["[75 lines are left out here]".to_owned()];
        assert_eq!(
            last(&output, 5),
            [&output[20..22], &left_out, &output[97..]].concat()
        );
        assert_eq!(
            last(&output, 80),
            output[20..],
            "it is the first of the last ones"
        );
    }
}
