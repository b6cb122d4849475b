//! Fuzzes the splitting of a node's output into console lines. No line may be lost, and memory use
//! must be bounded.

use std::sync::Arc;

use peer_base::diag::backtrace::user_location;
use peer_node::diag::panic::PanicListEntry;

use super::stream::{ReadSizes, StreamStart, read_and_check};
use crate::output::crashes::{CrashScanEvent, CrashScanner};
use crate::output::excerpt::JournalExcerpt;
use crate::output::journal::OutputSource;
use crate::output::tail::OutputTail;
use crate::output::transcript::Transcript;

/// The maximum frame length, chosen to fit the frames that a test would send.
const MAX_FRAME_BYTES: usize = 100_000;

/// The smallest limit for the length of a line. It has room for any UTF-8 character.
const MIN_LINE_BYTES: usize = 4;

/// Fuzzes the console. The first four input bytes are parameters: the seed for read sizes, the
/// maximum line length, the size of the `OutputTail` buffer that keeps the last output, and the
/// number of lines to show from that buffer. The rest is the node's standard output.
///
/// Returns whether the output had both text and a frame.
pub fn console(input: &[u8]) -> bool {
    let Some((&[seed, line_bytes, tail_bytes, tail_lines], bytes)) = input.split_first_chunk()
    else {
        return false;
    };
    let read_sizes = ReadSizes::new(seed);
    let max_line_bytes = MIN_LINE_BYTES + usize::from(line_bytes);
    let tail_lines = 1 + usize::from(tail_lines);

    let content = read_and_check(
        StreamStart::Text,
        MAX_FRAME_BYTES,
        bytes,
        read_sizes.clone(),
    );
    let text = content.text();
    check_lines(&text, max_line_bytes, read_sizes.clone());
    check_panics(&String::from_utf8_lossy(&text));
    check_reports(&text, read_sizes.clone());
    check_tail(&text, usize::from(tail_bytes), read_sizes, tail_lines);

    !text.is_empty() && content.frames().next().is_some()
}

/// Makes two nodes print the same text concurrently. The console splits long lines into pieces, so
/// this checks that the pieces add up to the original line.
fn check_lines(text: &[u8], max_line_bytes: usize, mut read_sizes: ReadSizes) {
    // The displayed lines are discarded. The check reads them from the log, which has no limit.
    let console = Transcript::with_limits(Some(Arc::new(|_| {})), max_line_bytes, usize::MAX);
    let print = |node, bytes| {
        console.add_output(
            node,
            bytes,
            JournalExcerpt::without_journal(OutputSource::Console, bytes),
        )
    };

    // Each node has one unfinished line, whose buffer may be twice as large as needed.
    let node_count = 2;
    let max_buffer_capacity = 2 * max_line_bytes;

    let mut rest_of_one = text;
    let mut rest_of_other = text;
    while !rest_of_one.is_empty() || !rest_of_other.is_empty() {
        print("one", read_sizes.take_piece(&mut rest_of_one));
        print("other", read_sizes.take_piece(&mut rest_of_other));
        let unfinished = console.partial_line_bytes();
        assert!(
            unfinished <= node_count * max_buffer_capacity,
            "room for {unfinished} bytes of unfinished lines"
        );
    }

    console.flush();
    assert_eq!(console.partial_line_bytes(), 0, "a line was not shown");

    let logged = console.logged_lines();
    assert!(logged.is_sorted_by_key(|line| line.at), "{logged:?}");
    for node in ["one", "other"] {
        let mut shown = logged
            .iter()
            .filter(|line| line.node == node)
            .map(|line| &*line.text);
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            let line = line.strip_suffix(b"\n").unwrap_or(line);
            check_pieces(&String::from_utf8_lossy(line), &mut shown, max_line_bytes);
        }
        assert_eq!(shown.next(), None, "of {node}");
    }
}

/// Takes the pieces of one line from `shown`, and checks that they add up to `whole`.
fn check_pieces<'a>(whole: &str, shown: &mut impl Iterator<Item = &'a str>, max_line_bytes: usize) {
    let mut joined = String::new();
    loop {
        let piece = shown.next().expect("a line was lost");
        // Each invalid byte may become a replacement character.
        assert!(
            piece.len() <= max_line_bytes * '\u{fffd}'.len_utf8(),
            "{piece}"
        );

        joined.push_str(piece);
        if joined.len() >= whole.len() {
            break;
        }
    }
    assert_eq!(joined, whole, "a character was cut in two");
}

/// Checks that an `OutputTail` buffer keeps the end of the text, and shows no more than the
/// requested number of lines.
fn check_tail(text: &[u8], tail_bytes: usize, mut read_sizes: ReadSizes, count: usize) {
    let mut tail = OutputTail::with_limit(tail_bytes);
    let mut rest = text;
    while !rest.is_empty() {
        tail.push(read_sizes.take_piece(&mut rest));
    }

    let end = String::from_utf8_lossy(&text[text.len().saturating_sub(tail_bytes)..]).into_owned();
    assert_eq!(
        tail.last_lines(usize::MAX),
        end.lines().collect::<Vec<_>>().join("\n")
    );

    // The tail may add one line, which says how many lines of a crash message it has left out.
    let shown = tail.last_lines(count);
    assert!(
        shown.split('\n').count() <= count + 1,
        "{count} lines were asked for: {shown}"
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
fn check_reports(text: &[u8], mut read_sizes: ReadSizes) {
    // Random bytes rarely begin a crash report, so the text also follows the opening of each kind.
    let report_openings = [
        "",
        "panicked at ",
        "panic.file=",
        "Traceback (most recent call last):\n",
        "==7==ERROR: AddressSanitizer: ",
    ];

    for opening in report_openings {
        let text = [opening.as_bytes(), text].concat();
        let mut single_read = ReadSizes::WHOLE;
        let whole = scan_for_crashes(&text, &mut single_read);
        let in_pieces = scan_for_crashes(&text, &mut read_sizes);
        assert_eq!(whole, in_pieces);

        // A report must begin with `New`. An `Indicator` belongs to no report, so it may come
        // earlier.
        let first_report_event = whole
            .iter()
            .find(|event| !matches!(event, CrashScanEvent::Indicator(_)));
        assert!(
            first_report_event.is_none_or(|event| matches!(event, CrashScanEvent::New(_))),
            "{whole:?}"
        );
    }
}

fn scan_for_crashes(mut text: &[u8], read_sizes: &mut ReadSizes) -> Vec<CrashScanEvent> {
    let mut scanner = CrashScanner::default();
    let mut events = Vec::new();

    while !text.is_empty() {
        let piece = read_sizes.take_piece(&mut text);
        scanner.scan(piece, &mut |event| events.push(event));
    }
    scanner.finish(&mut |event| events.push(event));
    events
}
