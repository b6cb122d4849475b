//! What a process inherits at its spawn, and the hints of a spawn that fails.

use std::fs::{self, File};

use peer::prelude::*;
use support::installed::installed;
use support::*;

#[cfg(unix)] // Needs file modes.
#[peer_test]
fn a_peer_has_the_umask_of_its_start() {
    run(&mut under_libtest!("changes_its_umask")).passed();
}

#[cfg(unix)] // Needs signals.
#[peer_test]
fn signals_that_the_origin_ignores_are_reset() {
    let subject = test_name(module_path!(), "peer_ignores_no_signal");
    let mut origin = command("sh");
    // nohup ignores SIGHUP, and every Rust program ignores SIGPIPE.
    origin
        .args(["-c", "trap '' HUP PIPE; exec \"$@\"", "sh"])
        .arg(Harness::Libtest.executable())
        .args(Harness::Libtest.arguments(&subject));
    run(&mut origin).passed();
}

#[cfg(unix)] // Needs Unix programs.
#[peer_test]
async fn a_program_that_is_open_for_writing_starts_when_it_is_closed() {
    let folder = Folder::new();
    let program = folder.path("mydb");
    copy_program(&installed("sh", "dash"), &program);
    let open_for_writing = || File::options().append(true).open(&program);
    let start = || ct_peer!({ program: &program, args: ["-c", ""] });

    let writer = open_for_writing().unwrap();
    let error = refused(start()).await;
    says(
        &error,
        &["Text file busy", "close the file before you start it"],
    );
    drop(writer);

    // On a busy machine, the retries of a start may end before the file is closed.
    until("a start that waited for the file", async || {
        let Ok(writer) = open_for_writing() else {
            return false;
        };
        let mut start = start();
        let has_waited = tokio::time::timeout(SHORT, &mut start).await.is_err();
        drop(writer);
        has_waited && start.await.is_ok()
    })
    .await;
}

#[cfg(unix)] // Needs file modes.
#[peer_test]
async fn each_hint_fits_its_error() -> peer::Result {
    let folder = Folder::new();
    write_program(&folder.path("python"), "#! /nowhere/python -u\n");
    write_program(&folder.path("windows"), "#!/bin/sh\r\n");
    let not_executable = folder.path("plain");
    fs::write(&not_executable, "")?;
    write_program(
        &folder.path("nested"),
        &format!("#!{}\n", not_executable.display()),
    );
    support::os::symlink("loop", folder.path("loop"))?;

    let in_folder = |name| StartOptions::new().program(folder.path(name));
    let in_path = |name| StartOptions::new().program(name);
    let in_own_path = |name| in_path(name).env([("PATH", folder.path(""))]);
    for (options, expected_hint) in [
        (
            in_folder("python"),
            "the interpreter `/nowhere/python` in its `#!` line",
        ),
        (in_folder("windows"), "Windows line endings"),
        (in_folder("nested"), "and its interpreter"),
        (in_folder("plain"), "chmod +x"),
        (in_folder(""), "is a directory"),
        (in_folder("my server"), "install the program"),
        (in_path("sleep 1"), "put the arguments into `args`"),
        (in_path("Cargo.toml"), "write `./Cargo.toml`"),
        (
            in_path("sleep").env([("PATH", "/nowhere")]),
            "a different `PATH`",
        ),
        (in_own_path("plain"), "chmod +x"),
        (in_own_path("windows"), "Windows line endings"),
    ] {
        let error = refused(peer::start_link(options)).await.to_string();
        let (_, hint) = error.split_once("help: ").expect(&error);
        assert!(hint.contains(expected_hint), "{error}");
    }

    let too_long = "long".repeat(100);
    for without_hint in [in_folder("loop"), in_folder(&too_long)] {
        let error = refused(peer::start_link(without_hint)).await.to_string();
        assert!(!error.contains("help: "), "{error}");
    }
    Ok(())
}

#[cfg(windows)]
#[peer_test]
async fn each_hint_fits_its_error() -> peer::Result {
    let folder = Folder::new();
    fs::write(folder.path("plain.exe"), "not a program")?;

    let in_folder = |name| StartOptions::new().program(folder.path(name));
    let in_path = |name| StartOptions::new().program(name);
    for (options, expected_hint) in [
        (in_folder("my server"), "install the program"),
        (in_path("ping 1"), "put the arguments into `args`"),
        (in_path("Cargo.toml"), "write `./Cargo.toml`"),
        (in_folder(""), "is a directory"),
        (in_folder("plain.exe"), "is not a program for this machine"),
    ] {
        let error = refused(peer::start_link(options)).await.to_string();
        let (_, hint) = error.split_once("help: ").expect(&error);
        assert!(hint.contains(expected_hint), "{error}");
    }
    Ok(())
}
