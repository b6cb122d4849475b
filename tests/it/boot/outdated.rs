//! Programs of another package of a workspace, which `cargo test` does not build.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use peer::prelude::*;
use support::*;

/// A folder that looks like cargo's target folder, and the path of a program in it.
fn target() -> (Folder, PathBuf) {
    let folder = Folder::new();
    fs::create_dir(folder.path("debug")).unwrap();
    fs::write(folder.path(".rustc_info.json"), "{}").unwrap();
    let program = folder.path("debug/mydb");
    (folder, program)
}

#[peer_test]
async fn a_missing_executable_has_a_build_hint() {
    let (_folder, program) = target();
    for options in [
        StartOptions::new().exec(&program),
        StartOptions::new().program(&program),
    ] {
        let error = peer::start_link(options).await.unwrap_err();
        assert!(error.is_boot_failed());
        says(
            &error,
            &["No such file", "`cargo build --workspace --bin mydb`"],
        );
    }
}

#[peer_test]
async fn an_outdated_executable_is_reported_when_it_fails() -> peer::Result {
    let (folder, program) = target();
    let source = folder.path("my admin.rs");
    let rule = format!(
        "{}: /no/such/file {}\n",
        program.display(),
        source.display().to_string().replace(' ', "\\ ")
    );
    fs::write(folder.path("debug/mydb.d"), rule).unwrap();
    let outdated = [
        &*format!("`{}`", source.display()),
        "`cargo build --workspace --bin mydb`",
    ];

    symlink("/bin/sh", &program).unwrap();
    let fails = || ct_peer!({ exec: (program.to_str().unwrap(), ["-c", "exit 3"]) });
    assert!(!fails().await.unwrap_err().to_string().contains(outdated[0]));
    fs::write(&source, "").unwrap();
    says(fails().await.unwrap_err(), &outdated);

    // A node without the called function.
    fs::remove_file(&program).unwrap();
    symlink(std::env::current_exe().unwrap(), &program).unwrap();
    let error = ct_peer!({ exec: &program })
        .await?
        .apply::<u64, _>("mydb::admin", "rows", ())
        .await
        .unwrap_err();
    assert!(error.is_undef());
    says(&error, &outdated);
    Ok(())
}
