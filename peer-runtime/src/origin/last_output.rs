//! The last output of one peer.

use std::collections::VecDeque;

use peer_base::diag::reason::Reason;
use peer_node::node::extension::NOTE;

use crate::diag::foreign::last_words::{self, LastWords};

/// Number of bytes of a peer's output that are kept for reports.
const KEPT: usize = 64 << 10;

/// The newest bytes that a peer printed.
#[derive(Debug)]
pub(crate) struct Tail {
    bytes: VecDeque<u8>,
    keeps: usize,
}

impl Default for Tail {
    fn default() -> Self {
        Self::of(KEPT)
    }
}

impl Tail {
    /// Creates a buffer that keeps only the newest `keeps` bytes.
    pub(crate) fn of(keeps: usize) -> Self {
        Self { bytes: VecDeque::new(), keeps }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        let bytes = &bytes[bytes.len().saturating_sub(self.keeps)..];
        let excess = (self.bytes.len() + bytes.len()).saturating_sub(self.keeps);
        self.bytes.drain(..excess);
        self.bytes.extend(bytes);
    }

    /// Finds a one-line explanation in the output of a peer that went down for `reason`. This is an abort message, the
    /// last panic, or the last line that the process printed before it failed.
    pub(crate) fn last_words(&self, reason: &Reason) -> Option<LastWords> {
        let text = self.text();
        let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.starts_with(NOTE)).collect();
        LastWords::find(&lines, reason)
    }

    /// Whether the last panic is about to abort the process. Printing the panic's backtrace can delay the abort by up
    /// to a second.
    pub(crate) fn is_about_to_abort(&self) -> bool {
        last_words::is_about_to_abort(&self.text())
    }

    fn text(&self) -> String {
        let (a, b) = self.bytes.as_slices();
        String::from_utf8_lossy(&[a, b].concat()).into_owned()
    }

    /// Returns the last `count` lines. If a crash message begins before those lines, returns two halves instead: the
    /// first lines of the crash message, and the last lines of the output.
    pub(crate) fn lines(&self, count: usize) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        let from = lines.len().saturating_sub(count);
        let cause = |line: &&str| last_words::begins_crash(line);
        match lines[..from].iter().rposition(cause).filter(|_| !lines[from..].iter().any(cause)) {
            Some(at) => {
                let (to, rest) = (at + count / 2, lines.len() - (count - count / 2));
                let left_out = format!("[{} lines are left out here]", rest - to);
                [&lines[at..to], &[&left_out], &lines[rest..]].concat().join("\n")
            }
            None => lines[from..].join("\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABORTED: Reason = Reason::Killed(6);
    const PANICKED: Reason = Reason::Exited(101);

    fn lines(numbers: std::ops::Range<u32>) -> Vec<String> {
        numbers.map(|number| format!("line {number}")).collect()
    }

    fn last(lines: &[String], count: usize) -> Vec<String> {
        let mut tail = Tail::default();
        tail.push(lines.join("\n").as_bytes());
        tail.lines(count).lines().map(str::to_owned).collect()
    }

    #[test]
    fn the_last_output_explains_an_exit() {
        let explanation = |text: &str, reason| {
            let mut tail = Tail::default();
            tail.push(text.as_bytes());
            tail.last_words(&reason).map(|words| words.to_string())
        };
        let panic = "ready\nthread 'main' panicked at src/main.rs:3:5:\nno quorum\nnote: run with `RUST_BACKTRACE=1`\n";
        let explained = Some("panicked at src/main.rs:3:5: no quorum".to_owned());
        assert_eq!([PANICKED, ABORTED].map(|reason| explanation(panic, reason)), [explained.clone(), explained]);
        let overflow = "thread 'kv' (7) has overflowed its stack\nfatal runtime error: stack overflow, aborting\n";
        assert_eq!(explanation(overflow, ABORTED).unwrap(), "thread 'kv' (7) has overflowed its stack");
        let option =
            "up\nerror: unexpected argument '--prot' found\n\nUsage: kv\n\nFor more information, try '--help'.\n";
        assert_eq!(explanation(option, Reason::Exited(2)).unwrap(), "error: unexpected argument '--prot' found");
        let option = "ls: invalid option -- 'z'\nTry 'ls --help' for more information.\n";
        assert_eq!(explanation(option, Reason::Exited(2)).unwrap(), "ls: invalid option -- 'z'");
        let assertion = "up\nkv: raft.c:7: vote: Assertion `term >= own' failed.\n";
        assert_eq!(explanation(assertion, ABORTED).unwrap(), "kv: raft.c:7: vote: Assertion `term >= own' failed.");
        let full = "starting\nno space left on device\n\n[peer] closing\n";
        assert_eq!(explanation(full, Reason::Exited(3)).unwrap(), "no space left on device");
        let unexplained = [Reason::Exited(0), Reason::Killed(9), Reason::Killed(11), ABORTED];
        assert!(unexplained.into_iter().all(|reason| explanation(full, reason).is_none()));
    }

    #[test]
    fn the_cause_is_shown_besides_the_last_lines() {
        let mut all = lines(0..100);
        all[97] = "thread 'main' panicked at src/main.rs:1:2:".to_owned();
        assert_eq!(last(&all, 4), all[96..], "it is one of the last ones");
        all.swap(97, 20);
        let left_out = ["[75 lines are left out here]".to_owned()];
        assert_eq!(last(&all, 5), [&all[20..22], &left_out, &all[97..]].concat());
        assert_eq!(last(&all, 80), all[20..], "it is the first of the last ones");
    }
}
