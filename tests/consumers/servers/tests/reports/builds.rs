//! One program under different settings of the compiler and the linker.

use std::env::var;
use std::path::Path;
use std::process::Command;

use peer::prelude::*;

use crate::report::{Head, Report};

#[peer_test]
#[ignore = "fails; run by `reports_hold_in_other_builds`"]
async fn run() -> peer::Result {
    for case in ["healthy", &var("CASE")?] {
        ct_peer!({ program: var("BANK")?, args: [case], ready: Ready::Line("open") }).await?;
    }
    Ok(tokio::time::timeout(Duration::from_millis(300), std::future::pending()).await?)
}

/// Builds the example with these flags. The result takes the name of a case and the value of
/// `RUST_BACKTRACE`, and runs that case.
fn build_bank(flags: &str) -> impl Fn(&str, &str) -> Report {
    let output = Command::new(env!("CARGO"))
        .args(["rustc", "--locked", "--example", "bank", "--"])
        .args(flags.split_whitespace())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    println!("built with `{flags}`");
    let bank = Path::new(env!("CARGO_BIN_EXE_webshop")).with_file_name("examples/bank");
    move |case, backtrace| {
        Report::with(
            module_path!(),
            &[
                ("BANK", bank.to_str().unwrap()),
                ("CASE", case),
                ("RUST_BACKTRACE", backtrace),
            ],
        )
    }
}

#[track_caller]
fn assert_cycle(report: &Report, members: usize, kind: &str, mark: &str) {
    report.assert_begins_with(Head::Deadlock, mark);
    assert_eq!(report.sites().len(), members);
    assert_eq!(report.stack(1, mark)["kind"], kind);
}

/// All builds write the same file, so they are one test.
#[test]
fn reports_hold_in_other_builds() {
    for flags in [
        "-Clink-arg=-Wl,--compress-debug-sections=zlib",
        "-Copt-level=3 -Cdwarf-version=5",
        concat!(
            "-Csymbol-mangling-version=v0 -Crelocation-model=static --remap-path-prefix=",
            env!("CARGO_MANIFEST_DIR"),
            "=/bank"
        ),
    ] {
        let run_case = build_bank(flags);
        assert_cycle(&run_case("tasks", "0"), 2, "task", "transfer");
    }

    let run_case = build_bank("-Cdebuginfo=line-tables-only");
    assert_cycle(&run_case("threads", "0"), 2, "thread", "book");
    // Only the hint about missing tasks names this setting.
    run_case("tasks", "0").assert_says("`split-debuginfo");

    let run_case = build_bank("-Cstrip=debuginfo");
    let without_lines = run_case("threads", "0");
    assert_eq!(without_lines.head(), Head::Deadlock);
    without_lines.assert_finding_names("`bank::book`");
    without_lines.assert_finding_names("`Mutex::lock`");
    without_lines.assert_says("source lines are missing");

    let run_case = build_bank("-Cstrip=symbols");
    run_case("threads", "0").assert_says("`strip = false`");

    let run_case = build_bank("");
    assert_cycle(&run_case("main", "0"), 1, "task", "journal");
    run_case("many", "0").assert_says("the list of tasks is cut short");
    let panicked = run_case("panic", "1");
    panicked.assert_begins_with(Head::Event, "overflow");
    panicked.assert_finding_names("overflow when adding duration");
    run_case("panic", "0").assert_finding_names("RUST_BACKTRACE");
}
