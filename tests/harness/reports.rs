//! Runs the suite `suite_main` as a user does, and checks what it writes for other programs and
//! shows on a terminal.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::events::{events, string};
use crate::facts::Scenario;
use crate::golden;
use peer::Reason;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::Value;
use support::runs::{assert_has_line, lines_with};
use support::suite::{self, executable};
use support::{Folder, Ran, command, run, says, within, without_harness};

/// The executable that runs under `peer::main!()`.
fn suite() -> PathBuf {
    executable("suite_main")
}

fn ran(arguments: &[&str]) -> Ran {
    run(command(suite()).args(arguments))
}

#[test]
fn json_has_a_line_for_every_event() {
    let arguments = [
        "--include-ignored",
        "--exact",
        "cases::fails_by_assertion",
        "cases::passes",
        "--format",
        "json",
    ];
    let ran = ran(&arguments).failed();
    let events = events(&ran);
    let of = |kind: &str, event: &str| -> Vec<&Value> {
        events
            .iter()
            .filter(|one| one["type"] == kind && one["event"] == event)
            .collect()
    };
    assert_eq!(events[0]["type"], "suite");
    assert_eq!(events[0]["test_count"], 2);
    assert_eq!(of("test", "started").len(), 2);
    assert_eq!(of("test", "ok")[0]["name"], "cases::passes");
    assert_eq!(
        of("test", "ok")[0]["output"].as_array().unwrap().len(),
        0,
        "nothing from passing tests"
    );
    let failed = of("test", "failed")[0];
    assert_eq!(failed["name"], "cases::fails_by_assertion");
    assert!(
        failed["cause"]
            .as_str()
            .unwrap()
            .contains("three are a quorum")
    );
    says(
        &failed["nodes"][0]["state"],
        &[&Reason::Stopped.to_string()],
    );
    assert_eq!(
        failed["output"][0]["text"],
        "hello from a node: about to fail"
    );
    let ended = events.last().unwrap();
    assert_eq!(
        (&ended["type"], &ended["event"]),
        (&Value::from("suite"), &Value::from("failed"))
    );
    assert_eq!(
        (&ended["passed"], &ended["failed"]),
        (&Value::from(1), &Value::from(1))
    );
}

/// Removes times and the number of tests in other scenarios from the value of `field`, and reduces
/// prose to its data.
fn stable(scenario: &Scenario, field: &str, value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => "TIME".into(),
        Value::String(text) => match field {
            "cause" | "comments" | "stdout" | "text" => scenario.data(text, "").into(),
            "rerun" => golden::without_runner(text).into(),
            _ => golden::without_names(text).into(),
        },
        Value::Array(all) => all
            .iter()
            .map(|value| stable(scenario, field, value))
            .collect(),
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| *name != "filtered_out");
            fields
                .map(|(name, value)| (name.clone(), stable(scenario, name, value)))
                .collect()
        }
        value => value.clone(),
    }
}

/// Removes the times from a JUnit report, and reduces its prose to the data.
fn stable_xml(scenario: &Scenario, xml: &str) -> String {
    let element = |element: &str| {
        let (tag, text) = element.split_once('>').unwrap();
        let mut tag = golden::without_names(&golden::without_number(tag, "time=\"", "\""));
        for attribute in [
            "failure message=\"",
            "Failure message=\"",
            ": comment\" value=\"",
        ] {
            if let Some((before, rest)) = tag.split_once(attribute) {
                let (prose, after) = rest.split_once('"').unwrap();
                assert!(!prose.contains('\n') && !prose.contains("&#10;"), "{prose}");
                tag = format!("{before}{attribute}{}\"{after}", scenario.data(prose, ""));
            }
        }
        format!(
            "<{tag}>{}",
            if text.trim().is_empty() {
                text.to_owned()
            } else {
                scenario.data(text, "")
            }
        )
    };
    xml.split('<').skip(1).map(element).collect()
}

#[test]
fn each_verdict_is_in_the_reports_for_programs() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    let arguments = [
        "verdicts::",
        "--test-threads=1",
        "--shuffle=7",
        "--format=json",
        "--junit",
    ];
    let ran = run(suite::suite("suite_groups", &arguments).arg(&report)).failed();
    let scenario = Scenario::new("groups", "verdicts");
    let events: String = events(&ran)
        .iter()
        .map(|event| format!("{:#}\n", stable(&scenario, "", event)))
        .collect();
    golden::assert_same(&events, "reports/json", &ran);
    golden::assert_same(
        &stable_xml(&scenario, &std::fs::read_to_string(&report).unwrap()),
        "reports/junit",
        &ran,
    );
}

#[test]
fn times_and_colors_are_shown_when_they_are_asked_for() {
    let ran = ran(&[
        "--exact",
        "cases::passes",
        "--report-time",
        "--color=always",
    ])
    .passed();
    let time = ran
        .stdout
        .lines()
        .find_map(|line| line.strip_prefix("test cases::passes ... \u{1b}[32mok\u{1b}[0m <"));
    assert!(
        time.and_then(|time| time.strip_suffix("s>")?.parse::<f64>().ok())
            .is_some(),
        "{}",
        ran.text()
    );
}

#[test]
fn the_list_is_json_too() {
    let ran = ran(&[
        "--list",
        "--format",
        "json",
        "--exact",
        "cases::passes",
        "cases::fails_by_assertion",
    ])
    .passed();
    let events = events(&ran);
    let reported: Vec<&str> = events
        .iter()
        .map(|event| event["event"].as_str().unwrap())
        .collect();
    assert_eq!(
        reported,
        ["discovery", "discovered", "discovered", "completed"]
    );
    let (passing, failing) = (&events[1], &events[2]);
    assert_eq!(
        (&failing["name"], &failing["ignore"]),
        (
            &Value::from("cases::fails_by_assertion"),
            &Value::from(true)
        )
    );
    assert_eq!(
        (&passing["name"], &passing["ignore"]),
        (&Value::from("cases::passes"), &Value::from(false))
    );
    assert_eq!(
        (&events[3]["tests"], &events[3]["ignored"]),
        (&Value::from(2), &Value::from(1))
    );
}

/// Programs that read libtest's JSON fail on any other line on standard output.
#[test]
fn lines_of_nodes_are_events_too() {
    let ran = ran(&[
        "--exact",
        "cases::passes",
        "--format",
        "json",
        "--nocapture",
    ])
    .passed();
    let events = events(&ran);
    let lines: Vec<&Value> = events
        .iter()
        .filter(|event| event["type"] == "output")
        .collect();
    assert_eq!(lines.len(), 2);
    assert!(lines.iter().all(|line| {
        line["text"]
            .as_str()
            .unwrap()
            .ends_with("| hello from a node: passing")
    }));
}

#[test]
fn a_junit_report_is_written() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    let arguments = [
        "--include-ignored",
        "--exact",
        "cases::fails_with_options",
        "cases::passes",
        "--junit",
    ];
    run(command(suite()).args(arguments).arg(&report)).failed();
    let text = std::fs::read_to_string(&report).unwrap();
    assert!(
        text.contains(
            "<testsuite name=\"suite_main\" tests=\"2\" skipped=\"0\" errors=\"0\" failures=\"1\""
        ),
        "{text}"
    );
    assert!(
        text.contains("frame_limit: 9999") && !text.contains("hidden"),
        "{text}"
    );
    assert!(
        !text.contains("<property name=\"cases::passes: node"),
        "{text}"
    );
}

#[test]
fn a_junit_report_contains_the_output() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    run(&mut suite::suite(
        "suite_groups",
        &["controls::", "--junit", report.to_str().unwrap()],
    ))
    .failed();
    let text = std::fs::read_to_string(&report).unwrap();
    for said in [
        "ERROR no disk\n",
        "no quorum",
        "seed 42",
        "no tun device here; but another one",
    ] {
        assert!(text.contains(said), "`{said}` is missing in {text}");
    }
}

/// The executable whose tests hang or end the whole process.
fn hanging() -> PathBuf {
    executable("suite_hanging")
}

/// Returns the arguments that run these tests of `tests/suites/hanging/crashing.rs`.
fn crashing(tests: &[&str]) -> Vec<String> {
    let arguments = ["--ignored", "--exact", "--test-threads=1"].map(str::to_owned);
    arguments
        .into_iter()
        .chain(tests.iter().map(|test| format!("crashing::{test}")))
        .collect()
}

/// Runs one passing test with this argument. Every write to its standard output fails, since the
/// disk is full.
fn on_full(argument: &str) -> Ran {
    let full = File::options().write(true).open("/dev/full").unwrap();
    run_on(
        command(suite())
            .args(["--exact", "cases::passes", argument])
            .stdout(full),
    )
}

/// Runs a command whose standard output is already set.
fn run_on(command: &mut Command) -> Ran {
    Ran::new(
        &command
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
            .wait_with_output()
            .unwrap(),
    )
}

/// `cargo test | head` disconnects like this.
#[test]
fn a_reader_that_disconnects_fails_no_test() {
    for arguments in [&["--format=pretty"][..], &["--format=json"], &["--list"]] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let ran = run_on(
            command(suite())
                .args(["--exact", "cases::passes"])
                .args(arguments)
                .stdout(writer),
        )
        .passed();
        assert_eq!(ran.stderr, "");
    }
}

/// Runs the suite with a limit of `kib` KiB for each file that it writes.
fn ran_within(kib: &str, arguments: &[&str]) -> Ran {
    let mut bash = command("bash");
    bash.args([
        "-c",
        "trap '' XFSZ; ulimit -f \"$1\"; shift; exec \"$@\"",
        "bash",
        kib,
    ]);
    run(bash.arg(suite()).args(arguments))
}

/// Checks both the JSON events and the JUnit report.
#[test]
fn a_failed_hook_is_reported_with_its_directory() {
    let folder = Folder::new();
    let (report, trace) = (folder.path("report.xml"), folder.path("trace"));
    std::fs::write(&trace, "").unwrap();
    let arguments = [
        "directories::",
        "--test-threads=1",
        "--format",
        "json",
        "--junit",
        report.to_str().unwrap(),
    ];
    let mut suite = suite::suite("suite_groups", &arguments);
    let ran = run(suite.env("TRACE", &trace).env_remove("PEER_KEEP_DIRS")).failed();
    let (events, reported) = (events(&ran), std::fs::read_to_string(&trace).unwrap());
    let text = std::fs::read_to_string(&report).unwrap();
    let hooks = [
        "of_an_init::init_per_group",
        "of_an_end::end_per_group",
        "of_a_test::init_per_testcase",
    ];
    for (hook, directory) in hooks.into_iter().zip(reported.lines()) {
        let is_it = |event: &&Value| {
            event["type"] == "hook" && event["name"] == format!("directories::{hook}")
        };
        let failed = events
            .iter()
            .filter(is_it)
            .find(|event| event["event"] == "failed")
            .unwrap();
        assert_eq!(failed["directory"], directory, "{hook}");
        let line = format!("\nits directory: {directory}\n");
        assert!(
            string(&failed["stdout"]).contains(&line) && text.contains(&line),
            "{hook}: {text}"
        );
        std::fs::remove_dir_all(directory).unwrap();
    }
    assert_eq!(reported.lines().nth(3), Some("none"));
    let of_none = events.iter().find(|event| {
        event["name"] == "directories::of_none::init_per_group" && event["event"] == "failed"
    });
    assert_eq!(of_none.unwrap()["directory"], Value::Null);
}

#[test]
fn an_unwritable_report_ends_the_run_before_it_starts() {
    let ran = ran(&["--junit", "/dev/null/report.xml"]).failed();
    ran.says(&["[peer] cannot write --junit /dev/null/report.xml: "]);
    assert_eq!(ran.stdout, "");
}

#[test]
fn several_filters_choose_and_unknown_flags_get_a_hint() {
    ran(&["passes_too", "passes_over_tcp"])
        .passed()
        .says(&["running 2 tests", "ok. 2 passed; 0 failed"]);
    // `cargo bench` passes this flag.
    ran(&["--bench"])
        .passed_without_tests()
        .says(&["running 0 tests"]);
    for (flag, hint) in [
        ("--nocapure", "`--nocapture`"),
        ("--ensure-time", "PEER_TIMETRAP_FACTOR"),
    ] {
        let ran = ran(&[flag]);
        assert_eq!(ran.code, Some(2));
        ran.says(&[flag, hint]);
    }
}

#[test]
fn a_shuffled_run_says_how_to_run_it_again() {
    let order = |ran: &Ran| -> Vec<String> {
        ran.stdout
            .lines()
            .filter(|line| line.starts_with("test cases::"))
            .map(str::to_owned)
            .collect()
    };
    let arguments = ["--shuffle=7", "--test-threads=1", "cases::passes"];
    let (one, other) = (ran(&arguments).passed(), ran(&arguments).passed());
    one.says(&["shuffle seed 7: PEER_SEED=7 repeats this order"]);
    assert_eq!(order(&one).len(), 4);
    assert_eq!(order(&one), order(&other));
}

/// The pipe for standard output and standard error is full, and its reader does not read.
#[test]
fn an_exit_waits_for_no_reader() {
    let (_reader, mut full) = std::io::pipe().unwrap();
    while poll(
        &mut [PollFd::new(&full, PollFlags::OUT)],
        Some(&Timespec::default()),
    ) == Ok(1)
    {
        full.write_all(&[b'x'; 4096]).unwrap();
    }
    let mut run = Command::new(hanging());
    run.args(crashing(&["exits_on_a_worker"]))
        .stdout(full.try_clone().unwrap())
        .stderr(full);
    let child = without_harness(&mut run).spawn().unwrap();
    Ran::new(&within("the end of the run", move || child.wait_with_output()).unwrap()).failed();
}

#[test]
fn after_an_exit_reports_contain_the_results_so_far() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    let tests = ["crashing::fails", "crashing::exits_on_a_worker"];
    let arguments = [
        "--ignored",
        "--exact",
        "--test-threads=1",
        "--junit",
        report.to_str().unwrap(),
    ];
    let ran = run(&mut suite::suite(
        "suite_hanging",
        &[&arguments[..], &tests].concat(),
    ))
    .failed();
    let [line] = lines_with(&ran.stderr, &[tests[1], "std::process::exit"])[..] else {
        panic!("{}", ran.text())
    };
    let why = line.trim_start_matches("[peer] ");
    says(&ran.stdout, &["crashing::fails", "three are a quorum"]);
    assert!(!ran.stdout.contains("test result"), "{}", ran.stdout);
    let text = std::fs::read_to_string(&report).unwrap();
    let case =
        "<testcase name=\"the run has not finished\" classname=\"suite_hanging\" time=\"0.000\">";
    let error = format!("<error message=\"{why}\" type=\"not ended\"/>");
    says(
        &text,
        &[
            "<testcase name=\"crashing::fails\"",
            "three are a quorum",
            case,
            &error,
        ],
    );
}

/// Returns the message of a run that cannot write to `what`.
fn cannot_be_written(what: &str) -> String {
    format!("[peer] cannot write {what}: No space left on device (os error 28); the run fails\n")
}

#[test]
fn unwritable_output_is_reported_once_and_fails_the_run() {
    for argument in [
        "--format=pretty",
        "--format=terse",
        "--format=json",
        "--nocapture",
        "--list",
        "--help",
    ] {
        let ran = on_full(argument).failed();
        let said = ran
            .stderr
            .lines()
            .filter(|line| line.starts_with("[peer] "))
            .map(|line| format!("{line}\n"));
        assert_eq!(
            said.collect::<String>(),
            cannot_be_written("standard output"),
            "{argument}"
        );
    }
    let ran = ran(&["--exact", "cases::passes", "--logfile", "/dev/full"]).failed();
    assert_eq!(ran.stderr, cannot_be_written("--logfile /dev/full"));
}

#[test]
fn a_pipe_receives_only_the_final_junit_report() {
    let folder = Folder::new();
    let pipe = folder.fifo("pipe");
    let reader = std::thread::spawn({
        let pipe = pipe.clone();
        move || std::fs::read_to_string(pipe).unwrap()
    });
    let to = |path| {
        ran(&["--exact", "cases::passes", "--junit", path])
            .passed()
            .stdout
    };
    to(pipe.to_str().unwrap());
    assert!(pipe.exists() && !pipe.is_file());
    for text in [reader.join().unwrap(), to("/dev/stdout")] {
        assert!(
            text.matches("<?xml").count() == 1 && text.contains("<testcase name=\"cases::passes\""),
            "{text}"
        );
    }
}

#[test]
fn on_a_full_disk_the_previous_report_stays_complete() {
    let folder = Folder::new();
    let report = folder.path("report.xml");
    let arguments = [
        "--ignored",
        "--exact",
        "cases::fails_with_options",
        "--junit",
        report.to_str().unwrap(),
    ];
    let ran = ran_within("0", &arguments).failed();
    assert_has_line(
        &ran.stderr,
        &["--junit", report.to_str().unwrap(), "File too large"],
    );
    assert_eq!(
        (
            &*ran.stdout,
            std::fs::read_dir(folder.path("")).unwrap().count()
        ),
        ("", 0)
    );
    let ran = ran_within("1", &arguments).failed();
    assert_has_line(
        &ran.stderr,
        &["--junit", report.to_str().unwrap(), "File too large"],
    );
    says(
        std::fs::read_to_string(&report).unwrap(),
        &["type=\"not ended\"", "</testsuites>"],
    );
    assert_eq!(std::fs::read_dir(folder.path("")).unwrap().count(), 1);
}

/// Runs the suite on a terminal, which `script` provides, with this variable set.
fn on_a_terminal(arguments: &str, variable: &str) -> String {
    let command_line = format!("'{}' {arguments}", suite().display());
    let mut script = command("script");
    script
        .args(["-q", "-e", "-c", &command_line, "/dev/null"])
        .env_remove("CI")
        .env_remove("NO_COLOR");
    run(script.env("TERM", "xterm").env(variable, "1"))
        .passed()
        .stdout
}

#[test]
fn a_terminal_has_colors_and_a_progress_line_with_what_runs() {
    let shown = on_a_terminal("--exact cases::passes", "SOME");
    says(
        &shown,
        &["0/1 done", "test cases::passes ... \u{1b}[32mok\u{1b}[0m"],
    );
    let in_ci = on_a_terminal("--exact cases::passes", "CI");
    assert!(!in_ci.contains("0/1 done"), "{in_ci:?}");
    let without_colors = on_a_terminal("--exact cases::passes", "NO_COLOR");
    assert!(
        without_colors.contains("test cases::passes ... ok"),
        "{without_colors:?}"
    );
}

#[test]
fn a_note_has_a_line_of_its_own_on_a_terminal() {
    let shown = on_a_terminal(
        "--include-ignored --exact cases::has_a_directory",
        "PEER_KEEP_DIRS",
    );
    let (_, behind) = shown
        .split_once(" /")
        .unwrap_or_else(|| panic!("{shown:?}"));
    let (directory, _) = behind.split_once("\r\n").unwrap();
    let directory = Path::new("/").join(directory);
    assert!(directory.is_dir(), "{shown:?}");
    std::fs::remove_dir_all(directory).unwrap();
}

#[test]
fn a_run_without_descriptors_says_what_to_raise() {
    let mut bash = command("bash");
    bash.args(["-c", "ulimit -n 6; exec \"$@\"", "bash"])
        .arg(suite())
        .args(["--exact", "cases::passes"]);
    run(&mut bash)
        .failed()
        .says(&["Too many open files", "raise `ulimit -n`"]);
}
