//! Runs the campaigns of `tests/fixtures/under_main/nemesis/campaigns.rs`, and reads their
//! summaries.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::dumps::{below, bundles, dumping, text};
use crate::folder::Folder;
use crate::outcomes::faults_in;
use crate::ran::{Ran, says};
use crate::runs::start;

/// The deadline for all runs that shrink one finding.
pub const SHRINKING_DEADLINE: Duration = Duration::from_secs(600);

/// The directory and the content of the only summary so far.
pub fn summary(folder: &Folder) -> Option<(PathBuf, Value)> {
    let dumps = folder.path("dumps");
    if !dumps.exists() {
        return None;
    }
    let file = below(&dumps)
        .into_iter()
        .find(|file| file.ends_with("campaign.json"))?;
    let summary = serde_json::from_str(&text(&file)).unwrap();
    Some((file.parent()?.to_owned(), summary))
}

/// Interrupts a campaign after it has shrunk its finding, and checks what it leaves. `runner` must
/// run the fixture `under_main` or `under_libtest`, and take a test filter as its last argument.
pub fn an_interrupt_leaves_the_summary(runner: Command) {
    let folder = Folder::new();
    let ran = interrupt_after_shrinking(runner, &folder);
    assert_ne!(ran.code, Some(0));
    ran.says(&["the data is lost"]);

    let (campaign_directory, summary) = summary(&folder).unwrap();
    let [(bundle, bundle_summary)] = bundles(&folder);
    check_campaign_files(&campaign_directory, &summary, &bundle);
    check_rerun_instructions(&ran, &bundle, &bundle_summary);
}

fn interrupt_after_shrinking(mut runner: Command, folder: &Folder) -> Ran {
    runner
        .env("PEER_CAMPAIGN", "1 h")
        .env("XDG_RUNTIME_DIR", folder.path(""))
        .env("PEER_JOBS", "2");
    let run = start(
        dumping(runner, folder),
        &["nemesis::campaigns::forgetful"],
        None,
    );

    let is_shrunk = async || {
        summary(folder).is_some_and(|(_, summary)| summary["findings"][0]["shrunk"]["runs"] == 10)
    };
    peer::block_on(peer::eventually(SHRINKING_DEADLINE, is_shrunk)).unwrap();
    run.interrupt();
    run.ended()
}

/// Checks that the summary and the page of the campaign have the shrunk schedule of the bundle.
fn check_campaign_files(directory: &Path, summary: &Value, bundle: &Path) {
    let finding = &summary["findings"][0];
    let schedule = text(bundle.join("shrunk.txt"));
    assert_eq!(summary["event"].as_str(), Some("stopped"));
    assert_eq!(finding["shrunk"]["schedule"].as_str(), Some(&*schedule));
    assert_eq!(finding["shrunk"]["complete"], true, "{summary}");
    assert_eq!(finding["shrunk"]["failed"], 10, "{summary}");
    assert_eq!(faults_in(bundle.join("shrunk.txt")).len(), 1);

    let linked_bundle = directory.join(finding["bundle"].as_str().unwrap());
    assert_eq!(
        linked_bundle.canonicalize().unwrap(),
        bundle.canonicalize().unwrap()
    );

    let campaign_page = text(directory.join("index.html"));
    says(campaign_page, &["the data is lost", &schedule]);
    let link = format!("{}/index.html", directory.file_name().unwrap().display());
    says(text(directory.join("../../index.html")), &[&link]);
}

/// Checks that the output and the bundle say how to play the shrunk schedule again.
fn check_rerun_instructions(ran: &Ran, bundle: &Path, bundle_summary: &Value) {
    let rerun = bundle_summary["rerun"].as_str().unwrap();
    let schedule_path = bundle.join("shrunk.txt");
    says(rerun, &["PEER_NEMESIS=", schedule_path.to_str().unwrap()]);

    // After an interrupt, nextest shows the live lines, but not the report.
    ran.says(&[
        "which failed 10 of 10 runs",
        &format!("rerun: {rerun}"),
        "its faults: ",
    ]);

    let rate = "this schedule failed in 10 of 10 runs";
    let report = text(bundle.join("report.txt"));
    says(report, &[&format!("rerun: {rerun}\n  {rate}")]);
    let regression_test = text(bundle.join("regression.txt"));
    says(regression_test, &[".schedule(r#\"", "kill ", rate]);
}
