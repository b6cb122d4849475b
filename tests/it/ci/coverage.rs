//! The note about a peer that has ended without writing its coverage profile.

use std::fs;
use std::path::{Path, PathBuf};

use peer::peer_test;
use support::installed::skip_unavailable;
use support::runs::lines_with;
use support::{Folder, command, run, under_libtest};

const SERVER: &str = r#"
fn main() {
    println!("up");
    while std::env::args().len() > 1 {
        std::thread::park();
    }
}"#;

const RELOCATION_FLAG: &str = "-Cllvm-args=-runtime-counter-relocation";

fn build_server(folder: &Folder, name: &str, flags: &[&str]) -> PathBuf {
    fs::write(folder.path("server.rs"), SERVER).unwrap();
    let mut rustc = command("rustc");
    rustc.arg(folder.path("server.rs")).args(flags);

    let built = run(rustc.arg("-o").arg(folder.path(name)));
    if built.stderr.contains("profiler_builtins") {
        skip_unavailable("needs a Rust toolchain with the profiler's runtime");
    }
    assert_eq!(built.code, Some(0), "{}", built.stderr);
    folder.path(name)
}

/// What a strict run has left.
#[derive(Debug, PartialEq)]
struct Outcome {
    notes: usize,
    profiles: usize,
}

fn run_with_coverage(subject: &str, program: &Path, pattern: &str) -> Outcome {
    let profiles = Folder::new();
    let mut test = under_libtest!(subject);
    test.env("PEER_STRICT", "1")
        .env("PEER_TEST_PROGRAM", program)
        .env("LLVM_PROFILE_FILE", profiles.path(pattern));
    let ran = run(&mut test).passed();

    let files = fs::read_dir(profiles.path("")).unwrap();
    let sizes = files.map(|file| file.unwrap().metadata().unwrap().len());
    Outcome {
        notes: lines_with(&ran.text(), &[RELOCATION_FLAG, "%c"]).len(),
        profiles: sizes.filter(|size| *size > 0).count(),
    }
}

#[peer_test]
fn a_lost_profile_gets_one_note_whose_remedy_keeps_it() {
    let folder = Folder::new();
    let plain = build_server(&folder, "plain", &[]);
    let covered = build_server(&folder, "covered", &["-Cinstrument-coverage"]);
    let flags = ["-Cinstrument-coverage", RELOCATION_FLAG];
    let continuous = build_server(&folder, "continuous", &flags);

    for (subject, program, pattern, notes, profiles) in [
        ("kills_and_stops", &covered, "%p.profraw", 1, 0),
        ("stops_behind_a_prefix", &covered, "%p.profraw", 1, 0),
        ("lets_it_exit", &covered, "%p.profraw", 0, 1),
        ("kills_and_stops", &plain, "%p.profraw", 0, 0),
        ("kills_and_stops", &continuous, "%p%c.profraw", 0, 2),
    ] {
        assert_eq!(
            run_with_coverage(subject, program, pattern),
            Outcome { notes, profiles },
            "{subject} with {program:?}"
        );
    }
}
