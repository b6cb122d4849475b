//! Runs the campaigns of `tests/suites/network/campaign.rs`, and reads their summaries.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::dumps::{below, bundles, dumping, text};
use crate::outcomes::faults_in;
use crate::process::{Folder, says};
use crate::runs::start;

/// The deadline for all runs that shrink one finding.
const SHRINKING: Duration = Duration::from_secs(600);

/// The directory and the content of the only summary so far.
pub fn summary(folder: &Folder) -> Option<(PathBuf, Value)> {
    let files = if folder.path("dumps").exists() {
        below(&folder.path("dumps"))
    } else {
        Vec::new()
    };
    let file = files
        .into_iter()
        .find(|file| file.ends_with("campaign.json"))?;
    Some((
        file.parent()?.to_owned(),
        serde_json::from_str(&text(file)).unwrap(),
    ))
}

/// Interrupts a campaign after it has shrunk its finding, and checks what it leaves. `runner` must
/// run ignored tests.
pub fn an_interrupt_leaves_the_summary(mut runner: Command) {
    let folder = Folder::new();
    runner
        .env("PEER_CAMPAIGN", "1 h")
        .env("XDG_RUNTIME_DIR", folder.path(""))
        .env("PEER_JOBS", "2");
    let run = start(dumping(runner, &folder), &["campaign::forgetful"], None);
    let is_shrunk = async || {
        summary(&folder).is_some_and(|(_, summary)| summary["findings"][0]["shrunk"]["runs"] == 10)
    };
    peer::block_on(peer::eventually(SHRINKING, is_shrunk)).unwrap();
    run.interrupt();
    let ran = run.ended();
    assert_ne!(ran.code, Some(0));
    ran.says(&["the data is lost"]);
    let ((directory, summary), [(bundle, result)]) = (summary(&folder).unwrap(), bundles(&folder));
    let (finding, shrunk) = (&summary["findings"][0], text(bundle.join("shrunk.txt")));
    assert_eq!(
        (
            summary["event"].as_str(),
            finding["shrunk"]["schedule"].as_str()
        ),
        (Some("stopped"), Some(&*shrunk))
    );
    assert!(
        finding["shrunk"]["complete"] == true && finding["shrunk"]["failed"] == 10,
        "{summary}"
    );
    assert_eq!(faults_in(bundle.join("shrunk.txt")).len(), 1);
    assert_eq!(
        directory
            .join(finding["bundle"].as_str().unwrap())
            .canonicalize()
            .unwrap(),
        bundle.canonicalize().unwrap()
    );
    says(
        text(directory.join("index.html")),
        &["the data is lost", &shrunk],
    );
    let (rerun, rate) = (
        result["rerun"].as_str().unwrap(),
        "this schedule failed in 10 of 10 runs",
    );
    says(
        rerun,
        &["PEER_NEMESIS=", bundle.join("shrunk.txt").to_str().unwrap()],
    );
    // After an interrupt, nextest shows the live lines, but not the report.
    ran.says(&[
        "which failed 10 of 10 runs",
        &format!("rerun: {rerun}"),
        "its faults: ",
    ]);
    says(
        text(bundle.join("report.txt")),
        &[&format!("rerun: {rerun}\n  {rate}")],
    );
    says(
        text(bundle.join("regression.txt")),
        &[".schedule(r#\"", "kill ", rate],
    );
    let link = format!("{}/index.html", directory.file_name().unwrap().display());
    says(text(directory.join("../../index.html")), &[&link]);
}
