//! Fuzzes the splitting of a node's output into console lines. No line may be lost, and memory use
//! must be bounded.

use std::sync::Arc;

use peer_base::diag::backtrace::user_location;
use peer_node::diag::panic::PanicListEntry;

use super::stream::{ReadSizes, read_and_check};
use crate::output::crashes::{CrashScanEvent, CrashScanner};
use crate::output::excerpt::JournalExcerpt;
use crate::output::journal::OutputSource;
use crate::output::tail::OutputTail;
use crate::output::transcript::Transcript;

/// The maximum frame length, chosen to fit the frames that a test would send.
const MAX_FRAME_BYTES: usize = 100_000;

/// Fuzzes the console. The first four input bytes are parameters: the seed for read sizes, the
/// maximum line length, the size of the `OutputTail` buffer that keeps the last output, and the number of
/// lines to show from that buffer. The rest is the node's standard output.
pub fn console(input: &[u8]) -> bool {
    let Some((&[cuts, longest, keeps, last], bytes)) = input.split_first_chunk() else {
        return false;
    };
    let (cuts, longest) = (ReadSizes::new(cuts), 4 + usize::from(longest));
    let found = read_and_check(false, MAX_FRAME_BYTES, bytes, cuts.clone());
    let text = found.text();
    check_lines(&text, longest, cuts.clone());
    check_panics(&String::from_utf8_lossy(&text));
    check_reports(&text, cuts.clone());
    check_tail(&text, usize::from(keeps), cuts, 1 + usize::from(last));
    !text.is_empty() && found.frames().next().is_some()
}

/// Makes two nodes print the same text concurrently. The console splits long lines into pieces, so
/// this checks that the pieces add up to the original line.
fn check_lines(text: &[u8], longest: usize, mut cuts: ReadSizes) {
    let console = Transcript::with_limits(Some(Arc::new(|_, _| {})), longest, usize::MAX);
    let print = |node, bytes| {
        console.add_output(
            node,
            bytes,
            JournalExcerpt::without_journal(OutputSource::Console, bytes),
        )
    };
    let (mut one, mut other) = (text, text);
    while !one.is_empty() || !other.is_empty() {
        print("one", cuts.take_piece(&mut one));
        print("other", cuts.take_piece(&mut other));
        let unfinished = console.partial_line_bytes();
        assert!(
            unfinished <= 2 * 2 * longest,
            "room for {unfinished} bytes of unfinished lines"
        );
    }
    console.flush();
    assert_eq!(console.partial_line_bytes(), 0, "a line was not shown");
    let kept = console.logged_lines();
    assert!(kept.is_sorted_by_key(|line| line.at), "{kept:?}");
    for node in ["one", "other"] {
        let mut shown = kept
            .iter()
            .filter(|line| line.node == node)
            .map(|line| &*line.text);
        let lines = text
            .strip_suffix(b"\n")
            .unwrap_or(text)
            .split(|byte| *byte == b'\n');
        for line in lines.filter(|_| !text.is_empty()) {
            let (whole, mut joined) = (String::from_utf8_lossy(line), String::new());
            loop {
                let piece = shown.next().expect("a line was lost");
                assert!(piece.len() <= longest * '\u{fffd}'.len_utf8(), "{piece}");
                joined.push_str(piece);
                if joined.len() >= whole.len() {
                    break;
                }
            }
            assert_eq!(joined, whole, "a character was cut in two");
        }
        assert_eq!(shown.next(), None, "of {node}");
    }
}

/// Checks that a `OutputTail` buffer keeps the end of the text, and shows no more than the requested
/// number of lines.
fn check_tail(text: &[u8], keeps: usize, mut cuts: ReadSizes, count: usize) {
    let (mut tail, mut rest) = (OutputTail::with_limit(keeps), text);
    while !rest.is_empty() {
        tail.push(cuts.take_piece(&mut rest));
    }
    let end = String::from_utf8_lossy(&text[text.len().saturating_sub(keeps)..]).into_owned();
    assert_eq!(
        tail.last_lines(usize::MAX),
        end.lines().collect::<Vec<_>>().join("\n")
    );
    let some = tail.last_lines(count);
    assert!(
        some.split('\n').count() <= count + 1,
        "{count} lines were asked for: {some}"
    );
}

/// Checks that the panic parsers return only substrings of their input.
fn check_panics(text: &str) {
    assert!(
        PanicListEntry::parse(text, std::time::UNIX_EPOCH)
            .is_none_or(|panic| text.contains(panic.location))
    );
    assert!(user_location(text, "").is_none_or(|location| text.contains(&location.file)));
}

/// Checks that the reports of crashes do not depend on how the output is cut into pieces.
fn check_reports(text: &[u8], mut cuts: ReadSizes) {
    let starts = [
        "",
        "panicked at ",
        "panic.file=",
        "Traceback (most recent call last):\n",
        "==7==ERROR: AddressSanitizer: ",
    ];
    for text in starts.map(|start| [start.as_bytes(), text].concat()) {
        let [whole, in_pieces] = [true, false].map(|is_whole| {
            let (mut reader, mut all, mut rest) = (CrashScanner::default(), Vec::new(), &text[..]);
            while !rest.is_empty() {
                let piece = if is_whole {
                    std::mem::take(&mut rest)
                } else {
                    cuts.take_piece(&mut rest)
                };
                reader.scan(piece, &mut |found| all.push(found));
            }
            reader.finish(&mut |found| all.push(found));
            all
        });
        assert_eq!(whole, in_pieces);
        assert!(
            whole
                .iter()
                .find(|found| !matches!(found, CrashScanEvent::Indicator(_)))
                .is_none_or(|first| matches!(first, CrashScanEvent::New(_))),
            "{whole:?}"
        );
    }
}
