use super::*;
use crate::output::journal::{Journal, OutputSource};

/// Prints as a peer with this journal does.
fn printer<'a>(
    transcript: &'a Transcript,
    node: &'a str,
    journal: Journal,
) -> impl Fn(OutputSource, &str) + 'a {
    let journal = Arc::new(Mutex::new(journal));
    move |source, text| {
        let (excerpt, _) = JournalExcerpt::append(
            &journal,
            &mut journal.lock(),
            source,
            Duration::ZERO,
            text.as_bytes(),
        );
        transcript.add_output(node, text.as_bytes(), excerpt);
    }
}

fn texts(lines: &[Line]) -> Vec<String> {
    lines.iter().map(Line::to_string).collect()
}

#[test]
fn a_report_has_the_lines_that_were_shown_live() {
    let shown = Arc::new(Mutex::new(Vec::new()));
    let screen = Arc::clone(&shown);
    let show = move |line: LiveLine| screen.lock().push(format!("{} | {}", line.node, line.text));
    let transcript = Transcript::for_test(Some(Arc::new(show)));
    let [a, b] = ["a", "b"].map(|node| printer(&transcript, node, Journal::default()));

    a(OutputSource::Console, "one\ntw");
    b(OutputSource::Console, "unfinished");
    a(OutputSource::Stderr, "between\n");
    transcript.add_fault("b", "killed");
    transcript.flush_node("b");
    transcript.set_muted(true);
    a(OutputSource::Console, "o\nlast");
    transcript.flush();

    let live = [
        "a | one",
        "a | between",
        "b | [peer] killed",
        "b | unfinished",
    ];
    assert_eq!(*shown.lock(), live);

    // In a report, an unfinished line stands where its last part arrived.
    let expected = [live[0], live[3], live[1], live[2], "a | two", "a | last"];
    let lines = transcript.logged_lines_with([], LogAccess::Take, usize::MAX);
    assert_eq!(texts(&lines), expected);
    assert_eq!(lines.iter().position(|line| !line.is_shown), Some(4));
    assert_eq!(transcript.logged_lines(), []);
}

#[test]
fn every_line_is_whole_or_counted_as_dropped() {
    // The first transcript reaches its own limit and reads the journal's file. The second journal
    // has no file.
    for (max_log_bytes, journal) in [
        (4 << 20, Journal::default()),
        (usize::MAX, Journal::with_file_limit(0)),
    ] {
        let transcript = Transcript::with_limits(None, MAX_LINE_BYTES, max_log_bytes);
        let print = printer(&transcript, "a", journal);
        let text: String = (0..6_000)
            .map(|number| format!("{number:<999}\n"))
            .collect();
        for piece in text.as_bytes().chunks(77_777) {
            print(OutputSource::Console, str::from_utf8(piece).unwrap());
        }

        let lines = transcript.logged_lines();
        let numbers: Vec<usize> = lines[1..]
            .iter()
            .map(|line| line.text.trim_end().parse().unwrap())
            .collect();
        assert_eq!(
            lines[0].text,
            format!("({} earlier lines were dropped)", numbers[0])
        );
        assert_eq!(numbers, (numbers[0]..6_000).collect::<Vec<_>>());
        assert!(numbers.len() > 3_500);
    }
}

#[test]
fn a_noisy_node_does_not_displace_a_quiet_one() {
    let transcript = Transcript::with_limits(None, MAX_LINE_BYTES, 10_000);
    let [quiet, noisy] =
        ["quiet", "noisy"].map(|node| printer(&transcript, node, Journal::default()));
    quiet(OutputSource::Console, "up\n");
    for _ in 0..1_000 {
        noisy(OutputSource::Console, "tick\n");
    }

    for min_lines in [usize::MAX, 2] {
        let lines = transcript.logged_lines_with([], LogAccess::Copy, min_lines);
        assert_eq!(lines[0].to_string(), "quiet | up");
        assert_eq!(lines[1].node, "noisy");
        assert_eq!(lines[1].kind, LineKind::Gap(1_000 - lines[2..].len()));
    }
}

#[test]
fn flushed_dots_cost_only_their_bytes() {
    let transcript = Transcript::with_limits(None, MAX_LINE_BYTES, 10_000);
    let [a, b] = ["a", "b"].map(|node| printer(&transcript, node, Journal::default()));
    a(OutputSource::Console, "loading\n");
    for _ in 0..1_000 {
        a(OutputSource::Console, ".");
        b(OutputSource::Console, ".");
    }
    a(OutputSource::Console, " done\n");

    let dots = ".".repeat(1_000);
    let expected = [
        "a | loading".to_owned(),
        format!("b | {dots}"),
        format!("a | {dots} done"),
    ];
    assert_eq!(texts(&transcript.logged_lines()), expected);
}

#[test]
fn the_unfinished_line_of_a_running_process_is_listed_and_can_go_on() {
    let transcript = Transcript::for_test(None);
    let print = printer(&transcript, "a", Journal::default());
    print(OutputSource::Console, "Name: ");
    transcript.add_fault("a", "paused");
    assert_eq!(
        texts(&transcript.logged_lines()),
        ["a | Name: ", "a | [peer] paused"]
    );

    print(OutputSource::Console, "Joe\n");
    assert_eq!(
        texts(&transcript.logged_lines()),
        ["a | [peer] paused", "a | Name: Joe"]
    );
}

#[test]
fn an_unfinished_line_has_the_time_of_its_last_read() {
    // The two parts of the line share an entry of the log, unless their own node prints in between.
    for ticker in ["a", "b"] {
        let group = Transcript::for_test(None);
        let print = printer(&group, "a", Journal::default());
        let tick = printer(&group, ticker, Journal::default());
        print(OutputSource::Console, "> ");

        let test = Transcript::for_test(None);
        tick(OutputSource::Stderr, "tick\n");
        print(OutputSource::Console, "FATAL: disk full");
        group.add_fault("a", "killed");
        group.flush_node("a");

        let expected = [
            format!("{ticker} | tick"),
            "a | > FATAL: disk full".to_owned(),
            "a | [peer] killed".to_owned(),
        ];
        let lines = test.logged_lines_with([&group], LogAccess::Copy, usize::MAX);
        assert_eq!(texts(&lines), expected);
    }
}

#[test]
fn the_end_of_an_endless_line_is_kept() {
    let transcript = Transcript::with_limits(None, 1_000, 3_000);
    let print = printer(&transcript, "a", Journal::default());
    for letter in ["x", "y", "z"] {
        print(OutputSource::Console, &letter.repeat(1_000));
    }
    transcript.flush();

    let lines: Vec<_> = transcript
        .logged_lines()
        .into_iter()
        .map(|line| line.text)
        .collect();
    assert_eq!(
        lines,
        [
            "(earlier output was dropped)".to_owned(),
            "y".repeat(1_000),
            "z".repeat(1_000)
        ]
    );
}

#[test]
fn a_peer_that_outlives_its_scope_completes_its_line() {
    let transcript = Transcript::for_test(None);
    let print = printer(&transcript, "a", Journal::default());
    print(OutputSource::Console, "loading... ");
    transcript.flush();
    print(OutputSource::Console, "FATAL\nbye\n");
    assert_eq!(
        texts(&transcript.logged_lines()),
        ["a | loading... ", "a | FATAL", "a | bye"]
    );
}

#[test]
fn the_newest_lines_need_no_older_reads() {
    let transcript = Transcript::for_test(None);
    let print = printer(&transcript, "a", Journal::default());
    for text in ["1\n2", "2\n3", "3\n", "44\n"] {
        print(OutputSource::Console, text);
    }

    assert_eq!(
        texts(&transcript.logged_lines_with([], LogAccess::Copy, 2)),
        ["a | (2 earlier lines were dropped)", "a | 33", "a | 44"]
    );
}

#[test]
fn a_new_line_is_whole_although_it_began_long_ago() {
    for rest in ["FAILED\n", "FAILED"] {
        let transcript = Transcript::for_test(None);
        let [a, b] = ["a", "b"].map(|node| printer(&transcript, node, Journal::default()));

        for text in ["old\n", "migrating", "... "] {
            a(OutputSource::Console, text);
        }
        for _ in 0..9 {
            a(OutputSource::Stderr, "tick\n");
            b(OutputSource::Console, "tick\n");
        }
        a(OutputSource::Console, rest);
        transcript.flush();

        let lines = transcript.logged_lines_with([], LogAccess::Copy, 2);
        assert_eq!(lines[0].kind, LineKind::Gap(1));
        assert!(texts(&lines).contains(&"a | migrating... FAILED".to_owned()));
    }
}

#[test]
fn a_detached_transcript_releases_a_journal_that_has_lost_output() {
    let transcript = Transcript::for_test(None);
    let journal = Arc::new(Mutex::new(Journal::with_file_limit(0)));
    let bytes = [b'x'; 60_000];
    for _ in 0..100 {
        let (excerpt, _) = JournalExcerpt::append(
            &journal,
            &mut journal.lock(),
            OutputSource::Console,
            Duration::ZERO,
            &bytes,
        );
        transcript.add_output("a", &bytes, excerpt);
    }

    transcript.detach();
    assert_eq!(Arc::strong_count(&journal), 1);
}

#[test]
fn a_detached_transcript_keeps_the_lines_and_not_the_journal() {
    let transcript = Transcript::for_test(None);
    let journal = Arc::<Mutex<Journal>>::default();
    let (excerpt, _) = JournalExcerpt::append(
        &journal,
        &mut journal.lock(),
        OutputSource::Console,
        Duration::ZERO,
        b"up\n",
    );
    transcript.add_output("a", b"up\n", excerpt);
    assert_eq!(Arc::strong_count(&journal), 2);

    transcript.detach();
    assert_eq!(Arc::strong_count(&journal), 1);
    assert_eq!(texts(&transcript.logged_lines()), ["a | up"]);
}
