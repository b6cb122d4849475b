//! What a process inherits at its spawn, and the hints of a spawn that fails.

use std::fs::{self, File};

use rustix::fs::Mode;

use super::*;

#[peer_test]
#[ignore = "run by `a_peer_has_the_umask_of_its_start`"]
async fn driven_umask() -> peer::Result {
    for mask in [0o022, 0o077, 0] {
        rustix::process::umask(Mode::from_raw_mode(mask));
        let peer = peer::start_link(shell("umask", [])).await?;
        gone(&peer).await;
        assert_eq!(last_words(&peer).await, format!("{mask:04o}"));
    }
    Ok(())
}

#[test]
fn a_peer_has_the_umask_of_its_start() {
    run(&mut driven!("driven_umask")).passed();
}

#[peer_test]
async fn a_program_that_is_open_for_writing_starts_when_it_is_closed() {
    let folder = Folder::new();
    let program = folder.path("mydb");
    copy_program(&which("sh"), &program);
    let (open, start) = (
        || File::options().append(true).open(&program),
        || ct_peer!({ program: &program, args: ["-c", ""] }),
    );
    let writer = open().unwrap();
    let error = refused(start()).await;
    says(
        &error,
        &["Text file busy", "close the file before you start it"],
    );
    drop(writer);
    // On a busy machine, the retries may end before the file is closed.
    until("a start that waited for the file", async || {
        let (Ok(writer), mut start) = (open(), start()) else {
            return false;
        };
        let has_waited = tokio::time::timeout(SOON, &mut start).await.is_err();
        drop(writer);
        has_waited && start.await.is_ok()
    })
    .await;
}

#[peer_test]
async fn each_hint_fits_its_error() -> peer::Result {
    let folder = Folder::new();
    let at = |name| StartOptions::new().program(folder.path(name));
    write_program(&folder.path("python"), "#! /nowhere/python -u\n");
    write_program(&folder.path("windows"), "#!/bin/sh\r\n");
    write_program(
        &folder.path("nested"),
        &format!("#!{}\n", folder.path("plain").display()),
    );
    fs::write(folder.path("plain"), "")?;
    std::os::unix::fs::symlink("loop", folder.path("loop"))?;
    for (options, hint) in [
        (
            at("python"),
            Some("the interpreter `/nowhere/python` in its `#!` line"),
        ),
        (at("windows"), Some("Windows line endings")),
        (at("nested"), Some("and its interpreter")),
        (at("plain"), Some("chmod +x")),
        (at(""), Some("is a directory")),
        (at("my server"), Some("install the program")),
        (at("loop"), None),
        (at(&"long".repeat(100)), None),
        (
            StartOptions::new().program("sleep 1"),
            Some("put the arguments into `args`"),
        ),
        (
            StartOptions::new().program("Cargo.toml"),
            Some("write `./Cargo.toml`"),
        ),
        (
            StartOptions::new()
                .program("sleep")
                .env([("PATH", "/nowhere")]),
            Some("a different `PATH`"),
        ),
    ] {
        let error = refused(peer::start_link(options)).await.to_string();
        let given = error.split_once("help: ").map(|(_, hint)| hint);
        assert!(
            given
                .zip(hint)
                .map_or(given == hint, |(given, hint)| given.contains(hint)),
            "{error}"
        );
    }
    Ok(())
}
