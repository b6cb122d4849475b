//! Checks the CI recipes of the book against each other, and our own workflow against the book.

use crate::source::{Source, Violations};

const PAGE: &str = "docs/src/ci.md";
const WORKFLOW: &str = ".github/workflows/linux.yml";

/// Finds what our workflow does differently from the book: the kernel setting for networks, and the
/// versions of actions.
pub(crate) fn departures_from_the_book() -> Violations {
    let mut violations = Violations::default();
    let [page, workflow] =
        [PAGE, WORKFLOW].map(|path| Source::read(path).expect("the file exists").text);
    let setting = format!("- run: sysctl {}\n", value(&page, "- run: sudo sysctl "));
    if !workflow
        .split_once(&setting)
        .is_some_and(|(_, later)| later.contains("- run: .ci/run"))
    {
        let remedy = format_args!("add `{}` before `.ci/run`", setting.trim_end());
        violations.add(
            WORKFLOW,
            1,
            "tests of an ordinary user get no user namespace",
            remedy,
        );
    }
    for (at, line) in page.lines().enumerate() {
        if line.trim_start().starts_with("- uses: ") && !workflow.lines().any(|ours| ours == line) {
            violations.add(
                PAGE,
                at + 1,
                "our workflow has another version of this action",
                "update both",
            );
        }
    }
    violations
}

/// Finds paths of the GitLab job that are not where `peer` and nextest write their files.
pub(crate) fn gitlab_artifacts() -> Violations {
    let mut violations = Violations::default();
    let page = Source::read(PAGE).expect("the page exists").text;
    let (before, rest) = page
        .split_once("# .gitlab-ci.yml\n")
        .expect("the page has a job for GitLab");
    let job = rest.split("```").next().unwrap_or_default();
    let mut add = |what, remedy| violations.add(PAGE, before.lines().count() + 1, what, remedy);
    match value(job, "PEER_DUMP_DIR: ").strip_prefix("$CI_PROJECT_DIR/") {
        None => add(
            "GitLab uploads only files of the project directory",
            "begin PEER_DUMP_DIR with $CI_PROJECT_DIR",
        ),
        Some(dumps) if !job.contains(&format!("when: always\n    paths:\n      - {dumps}\n")) => {
            add(
                "a failed job does not upload its bundles",
                "list PEER_DUMP_DIR in `paths`, with `when: always`",
            );
        }
        Some(_) => {}
    }
    // Nextest resolves the path in target/nextest/ci.
    let report = value(&page, "junit.path = ")
        .trim_matches('"')
        .replacen("../..", "target", 1);
    if value(job, "junit: ") != report || !job.contains("--profile ci\n") {
        add(
            "nextest writes its report elsewhere",
            "name the `junit.path` of the profile `ci`",
        );
    }
    violations
}

/// Returns the rest of the first line that begins with `key`, without its comment.
fn value<'a>(text: &'a str, key: &str) -> &'a str {
    let rest = text
        .lines()
        .find_map(|line| line.trim_start().strip_prefix(key));
    let rest = rest.unwrap_or_else(|| panic!("{PAGE} has no `{key}`"));
    rest.split_once(" #").map_or(rest, |(value, _)| value)
}
