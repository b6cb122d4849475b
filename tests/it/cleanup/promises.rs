//! Invariants of the design that tests/tidy cannot check. Each test has the name of its invariant.

use std::collections::HashSet;
use std::process::Command;
use std::thread;

use peer::prelude::*;
use support::*;

use super::printed_values;

fn generate_names() -> Vec<String> {
    let mut names = Vec::new();
    for _ in 0..500 {
        names.push(peer::random_name("x"));
        names.push(ct_peer_name!());
    }
    names
}

fn names_of_another_run() -> Vec<String> {
    let ran = run(&mut under_libtest!("prints_names")).passed();
    let names = printed_values(&ran, "name");
    assert_eq!(names.len(), 20, "{}", ran.text());
    names
}

#[peer_test]
async fn names_never_collide() -> peer::Result {
    // Several runs of one suite and several threads of this process generate names concurrently.
    let mut generators = Vec::new();
    for _ in 0..3 {
        generators.push(thread::spawn(names_of_another_run));
    }
    for _ in 0..4 {
        generators.push(thread::spawn(generate_names));
    }

    let mut seen = HashSet::new();
    for generator in generators {
        for name in generator.join().unwrap() {
            assert!(name.len() <= 64, "{name}");
            assert!(!name.contains([':', '@', '{', ' ']), "{name}");
            assert!(!seen.contains(&name), "{name} was generated twice");
            seen.insert(name);
        }
    }

    // A name that the user chose is refused if another node has it.
    let name = ct_peer_name!();
    let _first = ct_peer!({ name: name.clone() }).await?;
    let mut starts = Vec::new();
    for _ in 0..4 {
        let namesake = StartOptions::new().name(&name);
        starts.push(tokio::spawn(peer::start_link(namesake)));
    }
    for start in starts {
        assert!(start.await?.unwrap_err().is_name_in_use());
    }
    Ok(())
}

#[peer_test]
fn listing_starts_nothing() {
    let run_showing_boots =
        |command: &mut Command| run(command.env("PEER_BOOT_DEBUG", "1")).passed();

    // If boots were not visible, the empty output below would prove nothing.
    let output = run_showing_boots(&mut under_libtest!("has_three_nodes")).text();
    assert_eq!(output.matches(": started").count(), 3, "{output}");

    let listings: [&[&str]; 3] = [
        &["--list"],
        &["--list", "--ignored"],
        &["--list", "--format", "terse"],
    ];
    for arguments in listings {
        let ran = run_showing_boots(command(Harness::Libtest.executable()).args(arguments));
        assert_eq!(ran.stderr, "", "{arguments:?}");
        says(&ran.stdout, &["is_ignored_and_has_three_nodes: test\n"]);

        for line in ran.stdout.lines().filter(|line| !line.is_empty()) {
            let is_listing = line.ends_with(": test") || line.ends_with(", 0 benchmarks");
            assert!(is_listing, "{line}");
        }
    }
}
