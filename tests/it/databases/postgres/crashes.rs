//! What a run reports if a migration fails, or a process of its server crashes.

use peer::prelude::*;
use support::databases::{directory, needs_postgres};
use support::runs::assert_has_line;
use support::{says, test_name};

use crate::databases::{run_to_the_end, subject_without_limit};

#[peer_test(timetrap = "off")]
async fn reports_explain_failures() {
    needs_postgres();
    let mut tests = subject_without_limit!("step_1_passes_on_retry");
    for name in [
        "step_2_has_a_broken_migration",
        "step_3_has_the_same_migration",
        "step_4_crashes_the_server",
    ] {
        tests.arg(test_name(module_path!(), name));
    }
    let migrations = directory(&[("7_bad.sql", "SELECT 1;\nTABLE typo;")]);
    tests.env("MIGRATIONS", migrations);

    let text = run_to_the_end(&mut tests).failed().text();
    says(
        &text,
        &[
            "1 passed; 3 failed",
            "7_bad.sql` failed",
            "the whole error is in",
            "terminated by signal 9",
        ],
    );
    let migration_error = r#"line 2: ERROR:  42P01: relation "typo""#;
    assert_eq!(text.matches(migration_error).count(), 1, "{text}");
    assert_has_line(
        &text.replace('_', " "),
        &["step 4 crashes the server", r#"relation "missing""#],
    );
}

#[peer_test(timetrap = "off")]
async fn a_crash_of_a_backend_as_the_last_act_fails_the_test() {
    needs_postgres();
    // After this command, the server exits only when it has given up on the stopped child.
    let stop_a_child =
        r#"kill -STOP $(p=$(head -1 postmaster.pid); cut -d" " -f1 /proc/$p/task/$p/children); "#;
    let cases = [
        ("shared", "", 9),
        ("shared", "", 11),
        ("shared", stop_a_child, 9),
        ("shared", stop_a_child, 11),
        ("own", stop_a_child, 9),
    ];

    for (server, preparation, signal) in cases {
        let mut test = subject_without_limit!("kills_its_backend_and_returns");
        test.env("SERVER", server)
            .env("KILL_COMMAND", format!("{preparation}kill -{signal} $PPID"));
        let ran = run_to_the_end(&mut test).failed();
        ran.says(&[
            "0 passed; 1 failed",
            &format!("terminated by signal {signal}"),
        ]);
    }
}

#[peer_test(timetrap = "off")]
async fn a_report_has_no_error_of_another_test() {
    needs_postgres();
    let mut test = subject_without_limit!("fails_after_the_error_of_a_neighbour");
    test.env("PEER_FULL_REPORT", "1");

    // Standard error has the live output of the server, with the lines of all tests.
    let text = run_to_the_end(&mut test).failed().stdout;
    says(&text, &["a wrong order", r#"relation "mine""#]);
    assert!(!text.contains("theirs"), "{text}");
    assert!(!text.contains("\ninitdb-"), "{text}");
}
