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

/// Builds the example with these flags. The result runs one of its cases.
fn built(flags: &str) -> impl Fn(&str, &str) -> Report {
    let mut cargo = Command::new(env!("CARGO"));
    let output = cargo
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
fn has_cycle(report: &Report, members: usize, kind: &str, mark: &str) {
    report.begins_with(Head::Deadlock, mark);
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
        has_cycle(&built(flags)("tasks", "0"), 2, "task", "transfer");
    }

    let report = built("-Cdebuginfo=line-tables-only");
    has_cycle(&report("threads", "0"), 2, "thread", "book");
    // Only the hint about missing tasks names this setting.
    report("tasks", "0").says("`split-debuginfo");

    let names = built("-Cstrip=debuginfo")("threads", "0");
    assert_eq!(names.head(), Head::Deadlock);
    ["`bank::book`", "`Mutex::lock`"]
        .into_iter()
        .for_each(|function| names.names(function));
    names.says("source lines are missing");
    built("-Cstrip=symbols")("threads", "0").says("`strip = false`");

    let report = built("");
    has_cycle(&report("main", "0"), 1, "task", "journal");
    report("many", "0").says("the list of tasks is cut short");
    let panicked = report("panic", "1");
    panicked.begins_with(Head::Event, "overflow");
    panicked.names("overflow when adding duration");
    report("panic", "0").names("RUST_BACKTRACE");
}
