//! What GitHub Actions reads: job summaries, workflow commands, and the workflows of the book.

use std::fs;

use peer::peer_test;
use support::dumps::{bundles, dumping, remove_kept, text};
use support::installed::installed_by;
use support::{Folder, command, root, run, says};

use crate::harness::assertions::assert_lacks;
use crate::harness::suites::main_suite;

#[peer_test]
fn the_summary_of_a_github_job_lists_failed_tests() {
    let folder = Folder::new();
    for test in ["cases::fails_by_assertion", "cases::fails_at_question_mark"] {
        let mut suite = dumping(main_suite(&["--exact", test]), &folder);
        run(suite.env("CARGO_PKG_NAME", "peer")).failed();
    }

    let summary = text(folder.path("summary.md"));
    says(
        &summary,
        &[
            "- `cases::fails_by_assertion` in `peer::suite_main` **failed**: ",
            "- `cases::fails_at_question_mark` in ",
        ],
    );
    assert_eq!(summary.lines().count(), 2, "{summary}");
}

#[peer_test]
fn text_of_users_is_no_workflow_command() {
    for flag in ["--nocapture", "--format=pretty", "--format=json"] {
        let folder = Folder::new();
        let mut suite = dumping(main_suite(&["asserts_after_a_crash", flag]), &folder);
        // Without nextest, `--nocapture` lets the standard library print the panic.
        suite.env("GITHUB_ACTIONS", "true").env("NEXTEST", "1");
        let printed = run(&mut suite).failed().text();

        says(&printed, &["error]b", ":error::c"]);
        assert_lacks(&printed, "##[");
        for line in printed.lines() {
            assert!(!line.trim().starts_with("::"), "{printed}");
        }
        says(
            text(folder.path("summary.md")),
            &[" `` ", "`Vec<u8>` *a* ##[error]b .. ``\n"],
        );

        let [(_, summary)] = bundles(&folder);
        remove_kept(&summary);
    }
}

#[peer_test]
fn actionlint_accepts_the_workflows_of_the_book() {
    let actionlint = installed_by(
        "actionlint",
        "micromamba install --channel conda-forge actionlint",
    );
    let folder = Folder::new();
    let workflow_file = folder.path("tests.yml");

    for page in ["docs/src/ci.md", "docs/src/campaigns.md"] {
        // The later blocks are further steps, except the job for GitLab.
        let workflow: String = text(root().join(page))
            .split("```yaml\n")
            .skip(1)
            .filter(|block| !block.starts_with("# .gitlab-ci.yml"))
            .filter_map(|block| block.split("```").next())
            .collect();
        fs::write(&workflow_file, workflow).unwrap();
        run(command(&actionlint).arg(&workflow_file)).passed();
    }
}
