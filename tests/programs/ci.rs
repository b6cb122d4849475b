//! Checks what CI jobs rely on with the programs that read it.

use std::collections::HashSet;
use std::fs;

use peer::prelude::*;
use rustix::process::{Resource, getrlimit};
use support::dumps::{BOTH, below, bundles, dumping, location, remove_kept, text};
use support::installed::{installed, installed_by};
use support::suite::suite;
use support::{Folder, command, run, says};

#[peer_test]
async fn actionlint_accepts_the_workflows_of_the_book() -> peer::Result {
    let actionlint = installed_by(
        "actionlint",
        "micromamba install --channel conda-forge actionlint",
    );
    // The later blocks are further steps, except the job for GitLab.
    for page in [
        include_str!("../../docs/src/ci.md"),
        include_str!("../../docs/src/campaigns.md"),
    ] {
        let blocks = page
            .split("```yaml\n")
            .skip(1)
            .filter(|block| !block.starts_with("# .gitlab-ci.yml"));
        let workflow = peer::priv_dir()?.join("tests.yml");
        fs::write(
            &workflow,
            blocks
                .filter_map(|block| block.split("```").next())
                .collect::<String>(),
        )?;
        run(command(&actionlint).arg(workflow)).passed();
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn cargo2junit_reads_skips_retries_rounds_and_hooks() -> peer::Result {
    let cargo2junit = installed_by("cargo2junit", "cargo install --locked cargo2junit");
    let events = peer::priv_dir()?.join("events.json");
    for (target, tests) in [
        ("suite_groups", &["verdicts::", "inits::", "repeat::"][..]),
        (BOTH[0], &["--ignored", "--exact", "hanging::exits"]),
    ] {
        let ran = run(suite(target, tests).arg("--format=libtest-json")).failed();
        fs::write(&events, &ran.stdout)?;
        let xml = run(command(&cargo2junit).stdin(fs::File::open(&events)?)).text();
        let totals: serde_json::Value = serde_json::from_str(ran.stdout.lines().last().unwrap())?;
        let [passed, failed, ignored] =
            ["passed", "failed", "ignored"].map(|field| totals[field].as_u64().unwrap());
        let counts = ["<testcase ", "<failure ", "<skipped"]
            .map(|element| xml.matches(element).count() as u64);
        assert!(
            failed > 0 && counts == [passed + failed + ignored, failed, ignored],
            "{totals}\n{xml}"
        );
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn gdb_opens_the_core_file_that_the_report_names() {
    installed("gdb", "gdb");
    if text("/proc/sys/kernel/core_pattern").starts_with(['|', '@'])
        || getrlimit(Resource::Core).maximum == Some(0)
    {
        peer::skip("needs core files; sysctl kernel.core_pattern=core");
    }
    for copies in ["off", "on"] {
        let folder = Folder::new();
        let ran =
            run(dumping(suite(BOTH[0], &["dumps_core"]), &folder).env("PEER_DUMP_CORES", copies))
                .failed();
        let [(bundle, summary)] = bundles(&folder);
        let named = summary["cores"][0]["command"].as_str().unwrap();
        ran.says(&[named]);
        let names: HashSet<_> = below(&bundle)
            .iter()
            .map(|file| file.file_stem().unwrap().to_owned())
            .collect();
        assert_eq!(names.contains(std::ffi::OsStr::new("core")), copies == "on");
        let gdb = if copies == "on" {
            "gdb cores/1/executable cores/1/core"
        } else {
            named
        };
        let mut shell = command("sh");
        shell
            .args(["-c", &format!("{gdb} -batch -ex bt")])
            .current_dir(bundle)
            .env("DEBUGINFOD_URLS", "");
        run(&mut shell).says(&[location("// the bug").trim_end_matches(':')]);
        remove_kept(&summary);
    }
}

#[peer_test(timetrap = "off")]
async fn an_erlang_crash_dump_is_in_the_bundle() {
    installed("erl", "erlang-base");
    let folder = Folder::new();
    run(&mut dumping(suite(BOTH[0], &["crashes_erlang"]), &folder)).failed();
    let [(bundle, summary)] = bundles(&folder);
    let files = below(&bundle);
    let dump = files.iter().find(|file| file.ends_with("erl_crash.1.dump"));
    says(
        text(dump.unwrap_or_else(|| panic!("{summary:#}"))),
        &["Slogan: no disk", "\n=end"],
    );
    assert!(
        !files
            .iter()
            .any(|file| file.to_string_lossy().contains("cookie")),
        "{files:?}"
    );
    remove_kept(&summary);
}
