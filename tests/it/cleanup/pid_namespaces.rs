//! Runs in different pid namespaces that share the network and the directories, as containers may.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::SystemTime;

use peer::prelude::*;
use support::namespaces::in_pid_namespace;
use support::*;

use super::{needs_extended_attributes, printed_value};

#[peer_test(timetrap = "5m")]
fn runs_with_equal_pids_share_only_the_names_that_the_user_gave() -> peer::Result {
    let folder = Folder::new();
    let lifeline = Lifeline::new();
    let given_name = peer::random_name("given");

    // A shell with this name counts as cargo, so its pid identifies the run.
    let cargo = folder.path("cargo");
    std::os::unix::fs::symlink("/bin/sh", &cargo)?;
    let runner = |which_run| {
        let mut runner = dumps::dumping(in_pid_namespace(&cargo), &folder);
        runner
            .args(["-c", r#""$0" "$@"; exit"#])
            .arg(Harness::Main.executable())
            .args(Harness::Main.arguments(&test_name(module_path!(), "twin")))
            .env("RUN", which_run)
            .env("GIVEN_NAME", &given_name)
            .env("PEER_TEST_PORT", lifeline.port().to_string())
            .env("XDG_RUNTIME_DIR", folder.path(""));
        runner
    };

    let mut first = runner("first");
    let first = thread::spawn(move || run(&mut first));
    let first_is_waiting = lifeline.held();
    let second = run(&mut runner("second"));
    drop(first_is_waiting);
    let first = first.join().unwrap();

    assert_eq!(
        printed_value(&first, "own pid"),
        printed_value(&second, "own pid")
    );
    for ran in [second, first] {
        fs::remove_dir_all(printed_value(&ran, "own directory"))?;
        ran.failed().says(&["reached its end"]);
    }
    let run_directories = fs::read_dir(folder.path("dumps"))?;
    assert_eq!(run_directories.count(), 2);
    Ok(())
}

#[peer_test(timetrap = "5m")]
fn a_run_that_cannot_be_seen_keeps_its_directory() -> peer::Result {
    let folder = Folder::short_and_searchable();
    needs_extended_attributes(&folder);
    // Outside cargo's target directory, an executable has its directories in `TMPDIR`.
    let tests = folder.path("tests");
    copy_program(&Harness::Main.executable(), &tests);

    let subject = test_name(module_path!(), "keeps_its_directory");
    let directory_kept_by = |mut command: Command| {
        command
            .args(Harness::Main.arguments(&subject))
            .current_dir(folder.path(""))
            .env("TMPDIR", folder.path(""));
        PathBuf::from(printed_value(&run(&mut command), "own directory"))
    };
    let invisible = directory_kept_by(in_pid_namespace(&tests));
    let visible = directory_kept_by(command(&tests));
    let yesterday = SystemTime::now() - Duration::from_secs(24 * 60 * 60);
    for directory in [&invisible, &visible] {
        File::open(directory)?.set_modified(yesterday)?;
    }

    // The last ten runs keep their directories.
    for _ in 0..10 {
        directory_kept_by(command(&tests));
    }
    assert!(!visible.exists());
    assert!(invisible.exists());
    Ok(())
}
