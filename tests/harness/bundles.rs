//! The bundles that failed tests leave.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use peer::Reason;
use peer_runtime::resources::run_mark::{self, MarkedRun};
use support::dumps::bundles;
use support::suite::executable;
use support::{Folder, Ran, command, run, says};

/// Runs a test of `cases.rs`, and writes bundles to `directory`.
fn case(exe: PathBuf, name: &str, directory: &Path) -> Ran {
    let mut command = command(exe);
    run(command
        .args(["--include-ignored", "--exact", name])
        .env("PEER_DUMP_DIR", directory)
        .env_remove("CI"))
}

fn entries(directory: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(directory)
        .map(|entries| {
            entries
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect()
        })
        .unwrap_or_default();
    names.sort_unstable();
    names
}

#[test]
fn a_failed_test_leaves_a_bundle_under_both_harnesses() {
    for exe in [executable("suite_main_stock"), executable("suite_main")] {
        let folder = Folder::new();
        let ran = case(exe, "cases::is_taken_down_by_a_peer", &folder.path("dumps")).failed();
        let text = ran.text();
        let page = text
            .lines()
            .find_map(|line| line.trim().strip_prefix("its bundle: "))
            .unwrap_or_else(|| panic!("{text}"));
        let bundle = Path::new(page).parent().unwrap();
        assert!(bundle.ends_with("cases-is_taken_down_by_a_peer"), "{page}");
        assert!(!page.contains(':'), "{page}");
        let run = bundle.parent().unwrap().parent().unwrap();
        assert_eq!(
            fs::metadata(run).unwrap().permissions().mode() & 0o777,
            0o700
        );

        // The two nodes that ended by themselves, and no other.
        let files = entries(bundle);
        let [
            first,
            second,
            "index.html",
            "report.txt",
            "summary.json",
            "timeline.jsonl",
        ] = &files.iter().map(String::as_str).collect::<Vec<_>>()[..]
        else {
            panic!("{files:?}");
        };
        let dumps = [first, second].map(|file| fs::read_to_string(bundle.join(file)).unwrap());
        says(
            &dumps[0],
            &[&format!("went down: {}", Reason::Exited(4)), "--peer-node"],
        );
        says(&dumps[1], &[&Reason::Exited(5).to_string(), "--crashing"]);
        assert!(first.starts_with("crash_dump."), "{first}");
        says(
            fs::read_to_string(bundle.join("report.txt")).unwrap(),
            &[
                "cases::is_taken_down_by_a_peer",
                &Reason::Exited(5).to_string(),
            ],
        );

        let page = fs::read_to_string(page).unwrap();
        let data = page
            .split_once("id=\"data\">")
            .unwrap()
            .1
            .split_once("</script>")
            .unwrap()
            .0;
        let data: serde_json::Value = serde_json::from_str(data).unwrap();
        assert_eq!(data["name"], "cases::is_taken_down_by_a_peer");
        says(&page, &[r#""text":"booted""#]);
        says(
            fs::read_to_string(run.join("index.html")).unwrap(),
            &[
                "cases-is_taken_down_by_a_peer/index.html\"",
                &Reason::Exited(5).to_string(),
            ],
        );
    }
}

/// Nextest runs each test with this flag.
#[test]
fn output_that_was_shown_live_is_in_the_bundle_too() {
    for exe in [executable("suite_main_stock"), executable("suite_main")] {
        let folder = Folder::new();
        let mut command = command(exe);
        command.args([
            "--include-ignored",
            "--exact",
            "cases::fails_at_question_mark",
            "--nocapture",
        ]);
        let ran = run(command.env("PEER_DUMP_DIR", folder.path("dumps"))).failed();
        let (text, printed) = (ran.text(), "hello from a node: before the question mark");
        assert_eq!(
            text.matches(printed).count(),
            2,
            "live, and among the last lines of the report: {text}"
        );
        let [(bundle, _)] = bundles(&folder);
        for file in ["index.html", "report.txt"] {
            says(fs::read_to_string(bundle.join(file)).unwrap(), &[printed]);
        }
    }
}

#[test]
fn a_junit_report_links_the_page() {
    let folder = Folder::new();
    let (dumps, report) = (folder.path("dumps"), folder.path("new/directory/junit.xml"));
    let mut command = command(executable("suite_main"));
    command
        .args([
            "--ignored",
            "--exact",
            "cases::fails_by_assertion",
            "--junit",
        ])
        .arg(&report);
    run(command
        .env("PEER_DUMP_DIR", &dumps)
        .env("GITHUB_STEP_SUMMARY", "/dev/null/summary"))
    .failed()
    .says(&["cannot write the job summary `/dev/null/summary`"]);
    let report = fs::read_to_string(report).unwrap();
    let page = report
        .split_once("[[ATTACHMENT|")
        .unwrap()
        .1
        .split_once("]]")
        .unwrap()
        .0;
    assert!(Path::new(page).is_file(), "{page}");
}

#[test]
fn the_summary_of_a_github_job_lists_failed_tests() {
    let folder = Folder::new();
    let summary = folder.path("summary.md");
    for name in ["cases::fails_by_assertion", "cases::fails_at_question_mark"] {
        let mut command = command(executable("suite_main"));
        command
            .args(["--ignored", "--exact", name])
            .env("GITHUB_STEP_SUMMARY", &summary);
        run(command.env("PEER_DUMP_DIR", folder.path("dumps"))).failed();
    }
    let summary = fs::read_to_string(summary).unwrap();
    says(
        &summary,
        &[
            "- `cases::fails_by_assertion` in `peer::suite_main` **failed**: ",
            "- `cases::fails_at_question_mark` in ",
        ],
    );
    assert_eq!(summary.lines().count(), 2, "{summary}");
}

#[test]
fn a_test_that_passes_leaves_nothing() {
    let folder = Folder::new();
    case(
        executable("suite_main"),
        "cases::passes",
        &folder.path("dumps"),
    )
    .passed();
    assert!(!folder.path("dumps").exists());
}

#[test]
fn ten_runs_keep_their_bundles_and_other_directories_are_not_touched() {
    let folder = Folder::new();
    let dumps = folder.path("dumps");
    for day in 10..30 {
        let run = dumps.join(format!("2026-01-{day}T00.00.00Z-7"));
        fs::create_dir_all(&run).unwrap();
        run_mark::hold(&run, u32::MAX);
        run_mark::release(&run);
    }
    fs::create_dir(dumps.join("2026-01-01T00.00.00Z-7")).unwrap();
    fs::create_dir(dumps.join("2025")).unwrap();
    case(
        executable("suite_main"),
        "cases::fails_by_assertion",
        &dumps,
    )
    .failed();
    let left = entries(&dumps);
    assert_eq!(left.len(), 12, "{left:?}");
    assert_eq!(
        left[..3],
        ["2025", "2026-01-01T00.00.00Z-7", "2026-01-21T00.00.00Z-7"]
    );

    // The new run has left a mark by which a later one can remove its directory.
    let new_run = MarkedRun::read(&dumps.join(&left[11])).unwrap();
    assert!(new_run.is_abandoned());
}

#[test]
fn a_bundle_that_cannot_be_written_changes_no_verdict() {
    let folder = Folder::new();
    fs::write(folder.path("dumps"), "a file").unwrap();
    let ran = case(
        executable("suite_main"),
        "cases::fails_by_assertion",
        &folder.path("dumps"),
    )
    .failed();
    ran.says(&[
        "cases::fails_by_assertion ... FAILED\n",
        "cannot write the test's failure bundle to `",
        "/dumps`: File exists",
    ]);
}

#[test]
fn the_bundle_and_the_rerun_command_need_only_the_variables_of_cargo() {
    const TEST: &str = "cases::fails_by_assertion";
    for (profile, layout, flags) in [
        ("debug", "deps", ""),
        ("debug", "build/peer-suites/0123456789abcdef/out", ""),
        (
            "aarch64-apple-darwin/debug",
            "a/layout/of/the/future",
            " --target aarch64-apple-darwin",
        ),
    ] {
        let folder = Folder::new();
        let (built, output) = (
            folder.path("cache").join(profile),
            folder.path("target").join(profile),
        );
        for directory in [
            &built.join("build"),
            &output,
            &folder.path("target/debug"),
            &folder.path("cache/debug"),
        ] {
            fs::create_dir_all(directory).unwrap();
        }
        let exe = built.join(layout).join("suite_main-0123456789abcdef");
        run(command("install")
            .arg("-D")
            .arg(executable("suite_main"))
            .arg(&exe))
        .passed();
        let mut test = command(&exe);
        test.args(["--ignored", "--exact", TEST])
            .env_remove("PEER_DUMP_DIR")
            .env("LD_LIBRARY_PATH", output);
        test.env("CARGO_PKG_NAME", "peer-suites")
            .env("CARGO_MANIFEST_DIR", support::root().join("tests/suites"));
        run(&mut test).failed().says(&[
            &format!(" {}/", folder.path("target/peer-dumps").display()),
            &format!(
                " cargo test -p peer-suites --test suite_main{flags} -- --ignored --exact {TEST}\n"
            ),
        ]);
    }
}

#[test]
fn the_directory_is_read_as_people_type_it() {
    // A target directory without any file of cargo.
    let folder = Folder::new();
    let [exe, outside] =
        ["out/debug/deps/suite-0123456789abcdef", "suite"].map(|path| folder.path(path));
    run(command("install")
        .arg("-D")
        .arg(executable("suite_main"))
        .arg(&exe))
    .passed();
    fs::hard_link(&exe, &outside).unwrap();
    let with = |exe: &PathBuf, value: &str| {
        case(exe.clone(), "cases::fails_by_assertion", value.as_ref())
            .failed()
            .text()
    };
    for (value, directory) in [
        ("target/dumps", "dumps"),
        ("./target/a", "a"),
        ("b", "b"),
        ("on", "peer-dumps"),
    ] {
        says(with(&exe, value), &[&format!("/out/{directory}/2")]);
    }
    for value in ["", "off", "0", "False"] {
        assert!(!with(&exe, value).contains("index.html"), "{value}");
    }
    says(
        with(&outside, "on"),
        &[
            "no bundle (the directory with the failure report) was written: this executable is \
             outside cargo's target directory; set PEER_DUMP_DIR",
        ],
    );
}
