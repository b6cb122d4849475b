//! A cluster of two releases: each node runs the program as it was at a tag of its repository.

mod checkouts;

use std::path::Path;
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::*;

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

/// A store whose rows have the format of its release. With an argument, it starts only together
/// with so many nodes.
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

fn git(folder: &Path, args: &[&str]) {
    let identity = [
        "-c",
        "user.name=toy",
        "-c",
        "user.email=toy@localhost",
        "-c",
        "init.defaultBranch=main",
    ];
    let done = Command::new("git")
        .current_dir(folder)
        .args(identity)
        .args(args)
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
}

/// Makes a repository with two tags. The second release reads rows of the first one, unless they
/// are empty.
fn repository() -> peer::Result<Folder> {
    installed("git", "git");
    let folder = Folder::new();
    let root = env!("CARGO_MANIFEST_DIR");
    std::fs::write(folder.path("Cargo.toml"), MANIFEST.replace("PEER", root))?;
    std::fs::copy(
        Path::new(root).join("Cargo.lock"),
        folder.path("Cargo.lock"),
    )?;
    git(&folder.path(""), &["init", "--quiet"]);
    let releases = [
        ("v1", "", "row"),
        (
            "v2",
            "2:",
            r#"row.strip_prefix("2:").unwrap_or(&row).get(1..).expect("a row of release 1 has no key").to_owned()"#,
        ),
    ];
    for (tag, write, read) in releases {
        std::fs::write(
            folder.path("main.rs"),
            SOURCE.replace("WRITE", write).replace("READ", read),
        )?;
        git(&folder.path(""), &["add", "--all"]);
        git(&folder.path(""), &["commit", "--quiet", "--message", tag]);
        git(&folder.path(""), &["tag", tag]);
    }
    Ok(folder)
}

mod driven {
    use super::*;

    async fn upgrade(row: &str) -> peer::Result<String> {
        let file = priv_dir()?.join("rows").display().to_string();
        let old = ct_peer!({ exec: "toy", release: "v1" }).await?;
        let new = ct_peer!({ exec: "toy", release: "v2" }).await?;
        old.apply::<(), _>("toy", "write", (&file, row)).await?;
        Ok(new.apply("toy", "read", (&file,)).await?)
    }

    #[peer_test(timetrap = "10m")]
    #[ignore = "run by `two_releases_form_a_cluster`"]
    async fn reads_old_rows() -> peer::Result {
        assert_eq!(upgrade("k=1").await?, "=1");
        Ok(())
    }

    #[peer_test(timetrap = "10m")]
    #[ignore = "run by `two_releases_form_a_cluster`"]
    async fn reads_empty_rows() -> peer::Result {
        upgrade("").await?;
        Ok(())
    }

    #[peer_test(exec = "toy", versions("v1", "v2"), nodes = 3, args = [3], timetrap = "10m")]
    #[ignore = "run by `two_releases_form_a_cluster`"]
    async fn takes_versions_in_turn(nodes: Nodes) -> peer::Result {
        let (file, mut rows) = (priv_dir()?.join("rows"), Vec::new());
        for node in &nodes {
            node.apply::<(), _>("toy", "write", (&file, "k")).await?;
            rows.push(std::fs::read_to_string(&file)?);
        }
        assert_eq!(rows, ["k", "2:k", "k"]);
        Ok(())
    }

    #[peer_test(timetrap = "10m")]
    #[ignore = "run by `two_releases_form_a_cluster`"]
    async fn has_no_such_release() -> peer::Result {
        ct_peer!({ exec: "toy", release: "v3" }).await?;
        Ok(())
    }
}

#[peer_test(timetrap = "10m")]
async fn two_releases_form_a_cluster() -> peer::Result {
    let repository = repository()?;
    let run = |test: &str| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--ignored", "--exact", &format!("releases::driven::{test}")]);
        command.env("MEMBERS", repository.path("members"));
        run(without_harness(&mut command).env("CARGO_MANIFEST_DIR", repository.path("")))
    };
    run("reads_old_rows").passed();
    run("takes_versions_in_turn").passed();
    run("reads_empty_rows").failed().says(&[
        "panicked at main.rs:",
        "a row of release 1 has no key",
        "options:      { exec: ",
        "release: \"v1\"",
        "release: \"v2\"",
    ]);
    run("has_no_such_release").failed().says(&[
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
