//! A cluster of two releases: each node runs the program as it was at a tag of its repository.

mod checkouts;

use std::fs;
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::{Folder, Harness, Ran, command, root, run, server, test_name, without_harness};

const MANIFEST: &str = r#"[package]
name = "toy"
version = "1.0.0"
edition = "2024"

[[bin]]
name = "toy"
path = "main.rs"

[dependencies]
peer-node.path = "PEER/peer-node"

[profile.dev]
incremental = false
package."*".debug = false

[workspace]
"#;

/// A store whose rows have the format of its release, which replaces `WRITE` and `READ`. With an
/// argument, it starts only together with so many nodes.
const SOURCE: &str = r#"
#[peer_node::remote]
fn write(file: String, row: String) {
    std::fs::write(file, format!("WRITE{row}")).unwrap();
}

#[peer_node::remote]
fn read(file: String) -> String {
    let row = std::fs::read_to_string(file).unwrap();
    READ
}

fn main() {
    let node = peer_node::enter_booting();
    if let Some(quorum) = std::env::args().nth(1) {
        let members = std::env::var("MEMBERS").unwrap();
        std::fs::create_dir_all(format!("{members}/{}", std::process::id())).unwrap();
        while std::fs::read_dir(&members).unwrap().count() < quorum.parse().unwrap() {
            std::thread::yield_now();
        }
    }
    node.started();
    loop {
        std::thread::park();
    }
}
"#;

/// What distinguishes a release of [`SOURCE`].
struct Release {
    tag: &'static str,
    row_prefix: &'static str,
    read_expression: &'static str,
}

/// The second release reads rows of the first one, unless they are empty.
const RELEASES: [Release; 2] = [
    Release {
        tag: "v1",
        row_prefix: "",
        read_expression: "row",
    },
    Release {
        tag: "v2",
        row_prefix: "2:",
        read_expression: r#"row.strip_prefix("2:").unwrap_or(&row).get(1..).expect("a row of release 1 has no key").to_owned()"#,
    },
];

#[track_caller]
fn git(repository: &Folder, args: &[&str]) {
    let mut git = command("git");
    git.current_dir(repository.path(""))
        .args(["-c", "user.name=toy"])
        .args(["-c", "user.email=toy@localhost"])
        .args(["-c", "init.defaultBranch=main"])
        .args(args);
    run(&mut git).passed();
}

/// Creates a repository with a tag for each of [`RELEASES`].
fn create_repository() -> peer::Result<Folder> {
    installed("git", "git");
    let repository = Folder::new();
    let manifest = MANIFEST.replace("PEER", root().to_str().unwrap());
    fs::write(repository.path("Cargo.toml"), manifest)?;
    fs::copy(root().join("Cargo.lock"), repository.path("Cargo.lock"))?;
    git(&repository, &["init", "--quiet"]);

    for release in RELEASES {
        let source = SOURCE
            .replace("WRITE", release.row_prefix)
            .replace("READ", release.read_expression);
        fs::write(repository.path("main.rs"), source)?;
        git(&repository, &["add", "--all"]);
        git(
            &repository,
            &["commit", "--quiet", "--message", release.tag],
        );
        git(&repository, &["tag", release.tag]);
    }
    Ok(repository)
}

/// Runs a subject as if it were a test of `repository`. The output of its nodes is captured, so it
/// appears only in a report.
fn run_in(repository: &Folder, subject: &str) -> Ran {
    // The builds take longer than `command` allows.
    let mut command = Command::new(Harness::Main.executable());
    without_harness(&mut command)
        .args(["--exact", &test_name(module_path!(), subject)])
        .env("MEMBERS", repository.path("members"))
        .env("CARGO_MANIFEST_DIR", repository.path(""));
    run(&mut command)
}

#[peer_test(timetrap = "10m")]
fn two_releases_form_a_cluster() -> peer::Result {
    let repository = create_repository()?;
    run_in(&repository, "reads_old_rows").passed();
    run_in(&repository, "takes_versions_in_turn").passed();

    run_in(&repository, "reads_empty_rows").failed().says(&[
        "panicked at main.rs:",
        "a row of release 1 has no key",
        "options:      { exec: ",
        "release: \"v1\"",
        "release: \"v2\"",
    ]);

    run_in(&repository, "has_no_such_release").failed().says(&[
        "building `toy` of release `v3` failed: exit status 1",
        "there is no tag, branch or commit `v3`",
    ]);
    Ok(())
}

#[peer_test(exec = server(), args = ["--port", 0], versions("self", "self"))]
async fn self_is_the_program_as_it_is(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes.len(), 2);
    assert_eq!(nodes[1].apply::<usize, _>("server", "rows", ()).await?, 0);
    Ok(())
}
