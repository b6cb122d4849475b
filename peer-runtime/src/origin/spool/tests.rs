use peer_base::util::mutex::Mutex;

use super::*;
use crate::origin::line_reader::{LineReader, Next, Splitter};

/// Pushes numbered lines of 1,000 bytes each, in chunks that end in the middle of a line. Returns the reported losses.
fn print(spool: &Mutex<Spool>, numbers: Range<usize>) -> Vec<String> {
    let text: String = numbers.map(|number| format!("{number:<999}\n")).collect();
    let push = |piece| spool.lock().push(Source::Console, Duration::ZERO, piece);
    text.as_bytes().chunks(77_777).filter_map(push).map(|loss| loss.to_string()).collect()
}

/// Reads the whole spool. Returns the number of each line, and `None` for each loss.
fn read(spool: &Mutex<Spool>) -> Vec<Option<usize>> {
    let (mut reader, mut numbers, end) = (LineReader::at(0, Splitter::default()), Vec::new(), spool.lock().end());
    loop {
        match reader.next(spool, end, true) {
            Next::Line(line) => numbers.push(Some(line.text().trim_end().parse().unwrap())),
            Next::Lost(_) => numbers.push(None),
            Next::More => {}
            Next::End => return numbers,
        }
    }
}

#[test]
fn only_much_output_needs_a_file() {
    let spool = Mutex::<Spool>::default();
    assert_eq!(spool.lock().segments.each_ref().map(|segment| segment.records.capacity()), [0, 0]);
    assert!(print(&spool, 0..2_000).is_empty() && spool.lock().file.is_none());
    assert!(print(&spool, 2_000..9_000).is_empty() && spool.lock().file.is_some());
    assert!(spool.lock().segments.iter().all(|segment| segment.records.capacity() <= 2 * SEGMENT));
    assert_eq!(read(&spool), (0..9_000).map(Some).collect::<Vec<_>>());
}

#[test]
fn a_reader_meets_a_loss_once_and_continues_with_whole_lines() {
    let read_only = File::open(std::env::current_exe().unwrap()).unwrap();
    let spools = [
        (Spool { room: 3 << 20, ..Spool::default() }, "more than the limit of 2 GiB"),
        (Spool { file: Some(read_only), ..Spool::default() }, "cannot write it to a file in"),
    ];
    for (spool, why) in spools {
        let spool = Mutex::new(spool);
        let losses = print(&spool, 0..9_000);
        assert!(matches!(&losses[..], [loss] if loss.contains(why)), "{losses:?}");
        let numbers = read(&spool);
        let [before, after] = numbers.split(Option::is_none).collect::<Vec<_>>()[..] else { panic!("{numbers:?}") };
        assert_eq!(before, (0..before.len()).map(Some).collect::<Vec<_>>());
        assert_eq!(after, (9_000 - after.len()..9_000).map(Some).collect::<Vec<_>>());
        assert!(after.len() > 1_000);

        let next = spool.lock().begin_process();
        print(&spool, 0..3);
        let end = spool.lock().end();
        assert!(LineReader::all(&spool, &[0, next]).is_err());
        assert_eq!(LineReader::all(&spool, &[next, end]).unwrap().len(), 3, "a later process has lost nothing");
    }
}
