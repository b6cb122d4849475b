use peer_base::diag::reason::Reason;

use super::CrashFatality::{Ends, MayEnd, Survives};
use super::PrintedCrashKind::{Abort, Child, Exception, Panic, Sanitizer};
use super::*;

fn read_in_pieces(text: &str, size: usize) -> Vec<PrintedCrashReport> {
    let mut reports = Vec::new();
    let mut apply_event = |event| match event {
        CrashScanEvent::New(report) => reports.push(report),
        CrashScanEvent::Revised(report) => *reports.last_mut().unwrap() = report,
        CrashScanEvent::Withdrawn => {
            reports.pop();
        }
        CrashScanEvent::Indicator(_) => {}
    };

    let mut scanner = CrashScanner::default();
    for piece in text.as_bytes().chunks(size) {
        scanner.scan(piece, &mut apply_event);
    }
    scanner.finish(&mut apply_event);
    reports
}

/// Returns the reports in `text`, and checks that they do not depend on the size of the reads.
#[track_caller]
fn read(text: &str) -> Vec<PrintedCrashReport> {
    let whole = read_in_pieces(text, usize::MAX);
    for size in [1, 7, 50] {
        assert_eq!(read_in_pieces(text, size), whole, "in pieces of {size}");
    }
    whole
}

const ASAN: &str = "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x60\n    \
                    #0 0x55 in main a.c:5\n";
const ASAN_SUMMARY: &str =
    "SUMMARY: AddressSanitizer: heap-use-after-free a.c:5 in main\nShadow bytes:\n";
const GROUP: &str = "  + Exception Group Traceback (most recent call last):
  |   File \"kv.py\", line 6, in <module>
  | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)
  +-+---------------- 1 ----------------
    | Traceback (most recent call last):
    |   File \"kv.py\", line 3, in vote
    | KeyError: 1";

#[test]
fn each_format_gives_one_report() {
    let python = |frame| {
        format!(
            "Traceback (most recent call last):\n  File \"kv.py\", line 2, in {frame}\n    vote()\n"
        )
    };
    let chain =
        "KeyError: 1\n\nDuring handling of the above exception, another exception occurred:\n\n";

    let rows = [
        (
            "thread 'main' (7) panicked at src/kv.rs:3:4:\nno quorum\nof 5".to_owned(),
            Panic,
            MayEnd,
            "no quorum",
        ),
        (
            "\nthread 'kv' panicked at src/kv.rs:3:4:\r\nTypeError: x\r\n".into(),
            Panic,
            Survives,
            "TypeError: x",
        ),
        (
            "thread 'kv' (7) has overflowed its stack\nfatal runtime error: stack overflow".into(),
            Abort,
            MayEnd,
            "its stack",
        ),
        (
            ASAN.into(),
            Sanitizer,
            Ends(7),
            "AddressSanitizer: heap-use-after-free on address 0x60",
        ),
        (
            format!("{ASAN}{ASAN_SUMMARY}"),
            Sanitizer,
            MayEnd,
            "a.c:5 in main",
        ),
        (
            format!("{ASAN}{ASAN_SUMMARY}==7==ABORTING"),
            Sanitizer,
            Ends(7),
            "a.c:5 in main",
        ),
        (
            "==7==ERROR: LeakSanitizer: detected memory leaks".into(),
            Sanitizer,
            Survives,
            "leaks",
        ),
        (
            "WARNING: ThreadSanitizer: data race (pid=7)\n\n\
             SUMMARY: ThreadSanitizer: data race a.c:5"
                .into(),
            Sanitizer,
            Survives,
            "a.c:5",
        ),
        (
            "a.c:5:171: runtime error: signed integer overflow".into(),
            Sanitizer,
            Survives,
            "overflow",
        ),
        (
            "kv: a.c:5: main: Assertion `c==7' failed.".into(),
            Abort,
            MayEnd,
            "failed.",
        ),
        (
            "free(): double free detected in tcache 2".into(),
            Abort,
            MayEnd,
            "tcache 2",
        ),
        (
            "Fatal glibc error: rseq registration failed".into(),
            Abort,
            MayEnd,
            "failed",
        ),
        (
            "*** stack smashing detected ***: terminated".into(),
            Abort,
            MayEnd,
            "terminated",
        ),
        (
            "panic: runtime error: index out of range\n\ngoroutine 1 [running]:".into(),
            Exception,
            MayEnd,
            "range",
        ),
        (
            "2026/12/29 14:00:00 http: panic serving 127.0.0.1:4: no quorum".into(),
            Exception,
            Survives,
            "quorum",
        ),
        (
            "Exception in thread \"main\" java.lang.Error: x\n\tat Kv.main(Kv.java:3)".into(),
            Exception,
            MayEnd,
            "x",
        ),
        (
            "Exception in thread \"kv\" java.lang.Error: x".into(),
            Exception,
            Survives,
            "x",
        ),
        (
            "#\n# A fatal error has been detected by the Java Runtime Environment:".into(),
            Abort,
            MayEnd,
            "Environment",
        ),
        (
            python("<module>") + "KeyError: 1\n",
            Exception,
            MayEnd,
            "KeyError: 1",
        ),
        (
            python("_bootstrap_inner") + "KeyError: 1\n",
            Exception,
            Survives,
            "KeyError: 1",
        ),
        (
            python("serve") + chain + &python("<module>") + "OSError: 2",
            Exception,
            MayEnd,
            "OSError: 2",
        ),
        (GROUP.into(), Exception, MayEnd, "(1 sub-exception)"),
        (
            "x\n(Use `node --trace-uncaught ...` to show where)\n\nNode.js v20.20.2".into(),
            Exception,
            MayEnd,
            "`Error`",
        ),
        (
            "^\n\nTypeError: x is null\n    at kv.js:1:3\n\nNode.js v20.20.2".into(),
            Exception,
            MayEnd,
            "x is null",
        ),
        (
            "Segmentation fault (core dumped)".into(),
            Child,
            Survives,
            "dumped)",
        ),
        (
            "run.sh: line 3:  927 Aborted                 ./kv".into(),
            Child,
            Survives,
            "./kv",
        ),
        (
            "LOG:  server process (PID 7) was terminated by signal 11: Segmentation fault".into(),
            Child,
            Survives,
            "fault",
        ),
        (
            "[7] [WARNING] Worker (pid:9) was sent SIGSEGV!".into(),
            Child,
            Survives,
            "SIGSEGV!",
        ),
        (
            "WARN stopped: a (terminated by SIGTERM)\nINFO exited: b (terminated by SIGABRT)"
                .into(),
            Child,
            Survives,
            "b (terminated by SIGABRT)",
        ),
        (
            "worker 3 ended: signal: 11 (SIGSEGV)".into(),
            Child,
            Survives,
            "(SIGSEGV)",
        ),
    ];

    for (text, kind, fatality, message_end) in rows {
        let reports = read(&format!("up\n{text}"));
        let is_expected = |report: &PrintedCrashReport| {
            (report.kind, report.fatality) == (kind, fatality)
                && report.message.ends_with(message_end)
        };
        assert!(
            matches!(&reports[..], [report] if is_expected(report)),
            "{text}\n{reports:?}"
        );
    }
}

#[test]
fn common_panic_hooks_are_understood() {
    for text in [
        "ERROR kv: panicked at src/kv.rs:3:5:\nno quorum",
        r#"{"level":"ERROR","fields":{"message":"panicked at src/kv.rs:3:5:\nno quorum"},"target":"kv"}"#,
        "ERROR panic: thread 'main' panicked at 'no quorum': src/kv.rs:3",
        r#"ERROR A panic occurred panic.payload="no quorum" panic.location="src/kv.rs:3:5""#,
        r#"{"message":"no quorum","panic.file":"src/kv.rs","panic.line":3}"#,
        "\x1b[31mThe application panicked (crashed).\x1b[0m\nMessage:  no quorum\n\
         Location: src/kv.rs:3",
        "ERROR kv: panicked at src/kv.rs:3:5:\nno quorum\nthread 'kv' panicked at src/kv.rs:3:5:\n\
         no quorum",
    ] {
        let found: Vec<_> = read(text)
            .iter()
            .map(|report| report.to_string().replace(":3:5", ":3"))
            .collect();
        assert_eq!(found, ["panicked at src/kv.rs:3: no quorum"], "{text}");
    }
}

#[test]
fn the_output_of_a_healthy_server_has_no_report() {
    for text in [
        "src/kv.rs:3: replica 2 panicked",
        "2 panicked at noon, see src/kv.rs:3",
        "Error: connection refused\n    at retry (kv.js:1:3)\nretrying",
        "Node.js v20.20.2\nlistening",
        "Aborted transaction 7\nstatus: 3 Aborted, 4 committed\n\
         [Warning] Aborted connection 4 to db",
        "LOG:  server process (PID 7) was terminated by signal 15: Terminated",
        "received signal: 6 peers left\nworker 3 ended: signal: 9 (SIGKILL)",
        "ERROR: query 7: runtime error: division by zero",
        "panic: none so far",
        "LINE 1: selec 1\n        ^\nretrying",
        "needs node ^20\nNode.js v20.20.2",
        "SIGQUIT: quit\n\ngoroutine 1 [running]:",
        "SIGABRT: handler installed",
        "masked: 3 Floating point exceptions\nBad system calls: 0",
        "corrupted entries: 0\nfree_slots(): 3",
        "WARNING: InputSanitizer: removed a tag",
        "kv.c:1:10: fatal error: raft.h: No such file or directory",
        "Traceback (most recent call last):\n  File \"kv.py\", line 2, in <module>\n\
         KeyboardInterrupt",
        "Traceback (most recent call last):\n  File \"threading.py\", line 9, in _shutdown\n\
         KeyboardInterrupt: ",
    ] {
        assert_eq!(read(text), [], "{text}");
    }
}

#[test]
fn a_report_explains_only_its_own_exit() {
    let explained = |text| {
        let exits = [
            Reason::Exited(1),
            Reason::Exited(101),
            Reason::Killed(6),
            Reason::Killed(11),
            Reason::Exited(139),
        ];
        exits.map(|exit| u8::from(read(text)[0].explains_exit(&exit)))
    };
    assert_eq!(
        explained("thread 'kv' panicked at src/kv.rs:3:4:"),
        [0, 1, 1, 0, 0]
    );
    assert_eq!(explained("Exception in thread \"main\" x"), [1, 0, 1, 0, 0]);
    assert_eq!(explained("Exception in thread \"kv\" x"), [0; 5]);
    assert_eq!(explained("Segmentation fault"), [0, 0, 1, 1, 1]);
}

#[test]
fn an_underline_in_a_message_does_not_end_its_report() {
    let python = "Traceback (most recent call last):\n  File \"kv.py\", line 2, in <module>\n\
                  db.Syntax: selec\n  ^\n";
    let chained = format!(
        "{python}\nDuring handling of the above exception, another exception occurred:\n\n{python}"
    );
    for text in [
        &*chained,
        "panic: syntax:\n\tselec\n\t^\n\ngoroutine 1 [running]:\n",
    ] {
        assert_eq!(read(text).len(), 1, "{text}");
    }
}

/// Returns a traceback that begins in `function`.
fn traceback(function: &str) -> String {
    format!(
        "Traceback (most recent call last):\n  File \"kv.py\", line 2, in {function}\n    vote()\n\
         KeyError: 1\n"
    )
}

/// Returns for each report in `text` whether it is marked as caught.
#[track_caller]
fn caught(text: &str) -> Vec<bool> {
    read(text).iter().map(|report| report.is_caught).collect()
}

const SYNTAX_ERROR: &str =
    "  File \"kv.py\", line 1\n    x = (\n        ^\nSyntaxError: '(' was never closed\n";

#[test]
fn a_syntax_error_in_the_main_script_is_reported_but_announces_no_end() {
    let without_underline =
        "  File \"kv.py\", line 2\n    x\nIndentationError: unexpected indent\n";
    for text in [SYNTAX_ERROR, without_underline] {
        let reports = read(text);
        assert_eq!(reports.len(), 1, "{text}");
        assert_eq!(reports[0].message, text.lines().last().unwrap());
        assert!(!reports[0].is_caught);
        assert_eq!(reports[0].fatality, Survives);
    }
}

#[test]
fn a_location_alone_is_no_syntax_error() {
    let logged = traceback("serve").replace("KeyError: 1\n", SYNTAX_ERROR);
    assert_eq!(caught(&logged), [true]);

    let location = "  File \"kv.py\", line 1\n";
    assert_eq!(read(&format!("{location}slow callback\n")), []);
    assert_eq!(read(&format!("{location}Segmentation fault\n")).len(), 1);
}

#[test]
fn loguru_marks_the_frame_that_caught_an_exception() {
    let text = "Traceback (most recent call last):

  File \"kv.py\", line 10, in <module>
    serve()

> File \"kv.py\", line 4, in serve
    vote()

KeyError: 1
";
    let group = "  + Exception Group Traceback (most recent call last):
  |
  |   File \"kv.py\", line 10, in <module>
  |
  | > File \"kv.py\", line 4, in serve
  |
  | KeyError: 1
";
    for text in [text, group] {
        let report = &read(text)[0];
        assert_eq!((report.is_caught, report.fatality), (true, Survives));
        assert_eq!(report.message, "KeyError: 1");
        assert_eq!(caught(&text.replace("in serve", "in <module>")), [false]);
    }
}

#[test]
fn a_heading_applies_only_to_the_next_traceback() {
    let heading = "ERROR:asyncio:Task exception was never retrieved\nfuture: <Task>\n";
    let inner = traceback("serve");
    assert_eq!(caught(&format!("{heading}{inner}{inner}")), [false, true]);

    let much_output = "up\n".repeat(100);
    assert_eq!(caught(&format!("{heading}{much_output}{inner}")), [true]);
}

#[test]
fn a_caught_exception_hides_no_crash_next_to_it() {
    let inner = traceback("serve");
    let uncaught = traceback("_bootstrap_inner");
    let cause = "kv.Busy: 2\n\nThe above exception was the direct cause of the following:\n\n";
    assert_eq!(caught(&format!("{uncaught}{cause}{inner}")), [false]);

    let unfinished = inner.strip_suffix("KeyError: 1\n").unwrap();
    for crash in [&uncaught, "thread 'kv' panicked at src/kv.rs:3:4:\n"] {
        assert_eq!(caught(&format!("{unfinished}{crash}")), [true, false]);
    }
    assert_eq!(caught(&traceback("_bootstrap_innerGET /")), [false]);
}
