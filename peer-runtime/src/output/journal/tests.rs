use peer_base::util::mutex::Mutex;

use super::*;
use crate::output::line_reader::{LineReader, LineReaderStep, OutputProgress};
use crate::output::line_splitter::LineSplitter;

/// Pushes numbered lines of 1,000 bytes each, in chunks that end in the middle of a line. Returns
/// the reported losses.
fn print(journal: &Mutex<Journal>, numbers: Range<usize>) -> Vec<String> {
    let text: String = numbers.map(|number| format!("{number:<999}\n")).collect();

    let mut losses = Vec::new();
    for chunk in text.as_bytes().chunks(77_777) {
        let loss = journal
            .lock()
            .push(OutputSource::Console, Duration::ZERO, chunk);
        if let Some(loss) = loss {
            losses.push(loss.to_string());
        }
    }
    losses
}

/// Reads the whole journal. Returns the number of each line, and `None` for each loss.
fn read(journal: &Mutex<Journal>) -> Vec<Option<usize>> {
    let end = journal.lock().end_position();
    let mut reader = LineReader::starting_at(0, LineSplitter::default());

    let mut numbers = Vec::new();
    loop {
        match reader.next(journal, end, OutputProgress::Complete) {
            LineReaderStep::Line(line) => {
                numbers.push(Some(line.text().trim_end().parse().unwrap()))
            }
            LineReaderStep::Lost(_) => numbers.push(None),
            LineReaderStep::More => {}
            LineReaderStep::End => return numbers,
        }
    }
}

#[test]
fn only_much_output_needs_a_file() {
    let journal = Mutex::<Journal>::default();
    assert_eq!(
        journal
            .lock()
            .segments
            .each_ref()
            .map(|segment| segment.records.capacity()),
        [0, 0]
    );

    assert!(print(&journal, 0..2_000).is_empty() && journal.lock().file.is_none());
    assert!(print(&journal, 2_000..9_000).is_empty() && journal.lock().file.is_some());
    assert!(
        journal
            .lock()
            .segments
            .iter()
            .all(|segment| segment.records.capacity() <= 2 * SEGMENT_BYTES)
    );
    assert_eq!(read(&journal), (0..9_000).map(Some).collect::<Vec<_>>());
}

#[test]
fn a_reader_meets_a_loss_once_and_continues_with_whole_lines() {
    let read_only = File::open(std::env::current_exe().unwrap()).unwrap();
    let cases = [
        (
            Journal {
                file_bytes_left: 3 << 20,
                ..Journal::default()
            },
            "more than the limit of 2 GiB",
        ),
        (
            Journal {
                file: Some(read_only),
                ..Journal::default()
            },
            "cannot write it to a file in",
        ),
    ];

    for (journal, why) in cases {
        let journal = Mutex::new(journal);
        let losses = print(&journal, 0..9_000);
        assert!(
            matches!(&losses[..], [loss] if loss.contains(why)),
            "{losses:?}"
        );

        let numbers = read(&journal);
        let [before, after] = numbers.split(Option::is_none).collect::<Vec<_>>()[..] else {
            panic!("{numbers:?}")
        };
        assert_eq!(before, (0..before.len()).map(Some).collect::<Vec<_>>());
        assert_eq!(
            after,
            (9_000 - after.len()..9_000).map(Some).collect::<Vec<_>>()
        );
        assert!(after.len() > 1_000);

        let next = journal.lock().begin_process();
        print(&journal, 0..3);
        let end = journal.lock().end_position();
        assert!(LineReader::read_all(&journal, &[0, next]).is_err());
        assert_eq!(
            LineReader::read_all(&journal, &[next, end]).unwrap().len(),
            3,
            "a later process has lost nothing"
        );
    }
}
