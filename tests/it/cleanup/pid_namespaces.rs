//! Runs in different pid namespaces that share the network and the directories, as containers may.

use std::fs::{self, File};
use std::io::Read;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, SystemTime};

use peer::prelude::*;
use rustix::fs::XattrFlags;
use support::namespaces::in_pid_namespace;
use support::*;

const LAST_WORDS: &str = "reached its end";

/// Returns the value that a run has printed as `name=value`.
fn printed(ran: &Ran, name: &str) -> String {
    let text = ran.text();
    let marker = format!("{name}=");
    let found = text.lines().find_map(|line| line.split_once(&marker));
    found.expect(&text).1.to_owned()
}

#[peer::shared]
async fn run_of_shared_function() -> peer::Result<String> {
    Ok(variable("RUN"))
}

/// The first run waits until the second one has ended. Both fail, so that they keep their files.
#[peer_test]
#[ignore = "run by another test"]
async fn driven_twice() -> peer::Result {
    let is_first = variable("RUN") == "first";
    let derived = ct_peer!().await?;
    ct_peer!({ name: peer::random_name("queue") }).await?;
    peer::start_link(StartOptions::new()).await?;
    peer::start_link(StartOptions::new().host("localhost")).await?;
    assert_eq!(run_of_shared_function().await?, variable("RUN"));

    let pid = std::process::id();
    let prefix = "programs-pid_namespaces-driven_twice";
    let counter: u32 = derived.name().rsplit('-').nth(1).unwrap().parse()?;
    assert_eq!(derived.name(), format!("{prefix}-{counter}-{pid}"));
    assert_eq!(ct_peer_name!(), format!("{prefix}-{}-{pid}", counter + 1));
    println!("own pid={pid}");

    let given = ct_peer!({ name: variable("GIVEN_NAME") }).await;
    if is_first {
        given?;
        report(driver_port(), pid).read_to_end(&mut Vec::new())?;
    } else {
        assert!(given.unwrap_err().is_name_in_use());
    }

    File::create_new(priv_dir()?.join("mine"))?;
    println!("own directory={}", priv_dir()?.display());
    panic!("{LAST_WORDS}");
}

#[peer_test(timetrap = "5m")]
async fn runs_with_equal_pids_share_only_the_names_that_the_user_gave() -> peer::Result {
    let folder = Folder::new();
    let lifeline = Lifeline::new();
    let given_name = peer::random_name("given");

    // A shell with this name counts as cargo, so its pid identifies the run.
    let cargo = folder.path("cargo");
    std::os::unix::fs::symlink("/bin/sh", &cargo)?;
    let script = r#""$TESTS" --ignored --exact pid_namespaces::driven_twice --nocapture; exit"#;
    let [mut first, mut second] = ["first", "second"].map(|name| {
        let mut runner = dumps::dumping(in_pid_namespace(&cargo), &folder);
        runner
            .args(["-c", script])
            .env("TESTS", std::env::current_exe().unwrap())
            .env("RUN", name)
            .env("GIVEN_NAME", &given_name)
            .env("PEER_TEST_PORT", lifeline.port().to_string())
            .env("XDG_RUNTIME_DIR", folder.path(""));
        runner
    });

    let first = thread::spawn(move || run(&mut first));
    let waiting = lifeline.held();
    let second = run(&mut second);
    drop(waiting);
    let first = first.join().unwrap();

    assert_eq!(printed(&first, "own pid"), printed(&second, "own pid"));
    for ran in [second, first] {
        fs::remove_dir_all(printed(&ran, "own directory"))?;
        ran.failed().says(&[LAST_WORDS]);
    }
    let run_directories = fs::read_dir(folder.path("dumps"))?;
    assert_eq!(run_directories.count(), 2);
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_keeps_its_directory() -> peer::Result {
    println!("own directory={}", priv_dir()?.display());
    panic!("{LAST_WORDS}");
}

#[peer_test(timetrap = "5m")]
async fn a_run_that_cannot_be_seen_keeps_its_directory() -> peer::Result {
    let folder = Folder::new();
    if rustix::fs::setxattr(folder.path(""), "user.test", b"1", XattrFlags::empty()).is_err() {
        skip("the temporary directory has no extended attributes");
    }
    // Outside cargo's target directory, an executable has its directories in `TMPDIR`.
    let tests = folder.path("tests");
    run(command("cp").arg(std::env::current_exe()?).arg(&tests)).passed();
    let keep_directory = |mut command: Command| {
        command
            .args(["--ignored", "--nocapture", "driven_keeps_its_directory"])
            .current_dir(folder.path(""))
            .env("TMPDIR", folder.path(""));
        PathBuf::from(printed(&run(&mut command), "own directory"))
    };

    let invisible = keep_directory(in_pid_namespace(&tests));
    let visible = keep_directory(command(&tests));
    let yesterday = SystemTime::now() - Duration::from_secs(24 * 60 * 60);
    for directory in [&invisible, &visible] {
        File::open(directory)?.set_modified(yesterday)?;
    }

    // The last ten runs keep their directories.
    for _ in 0..10 {
        keep_directory(command(&tests));
    }
    assert!(!visible.exists());
    assert!(invisible.exists());
    Ok(())
}
