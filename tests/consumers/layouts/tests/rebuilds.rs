//! However the tests are run, `cargo_bin` returns the edited server, compiles nothing twice, and
//! leaves nothing for the next run to compile.
//!
//! The cases take turns with the workspace that `rebuilds.sh` writes, so they are one test.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Each command runs one test, which starts the binary `SERVER`.
const RUNS: &[&str] = &[
    "cargo test -p shop --test own",
    "cargo test -p shop --lib",
    "cargo test -p shop --doc",
    "cd shop; cargo test --lib",
    "cargo it -p shop --lib",
    "cargo test -p shop --lib --config flag.toml",
    "cargo test -p shop --lib --profile dev --config profile.test.package.common.opt-level=1",
    r#"cargo test -p shop --lib --config "target.'cfg(unix)'.runner='tools/runner'""#,
    "cd shop; SERVER=kv cargo test -p e2e --test other",
    "GIT_SHA=of-user cargo test -p shop --lib",
    "SERVER=admin cargo test -p shop --test own --features admin",
    "SERVER=kv cargo test --workspace --test other",
    "cargo nextest run -p shop --test own",
    "SERVER=kv cargo nextest run -p e2e --test other",
    "tools/.cargo-wrapped test -p shop --lib",
    "tools/.cargo-nextest-wrapped nextest run -p shop --lib",
];

/// In these runs, the test cannot see cargo.
const RUNS_WITHOUT_RUNNER: &[&str] = &[
    r#"cd shop; cargo test --test own --config "target.'cfg(unix)'.runner='../tools/detach'""#,
    // Cargo also prints the paths of the packages, and those are inside a target directory, too.
    "tools/detach $(cargo test -p shop --test own --no-run 2>&1 \
     | grep Executable | grep -o 'target/[^)]*')",
];

const EDIT: &str = "date +%s%N > edition";

type Result<T = ()> = std::result::Result<T, String>;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("rebuilds")
}

/// Runs a script as from a user's terminal, and returns its output.
fn shell(script: &str) -> Result<String> {
    let mut shell = Command::new("timeout");
    let outer = [
        "NEXTEST",
        "CARGO_TARGET_DIR",
        "CARGO_BUILD_",
        "CARGO_PKG_",
        "CARGO_MANIFEST_",
        "LD_LIBRARY_PATH",
        "RUSTC_WRAPPER",
    ];
    for (name, _) in std::env::vars() {
        if name == "CARGO" || outer.iter().any(|prefix| name.starts_with(prefix)) {
            shell.env_remove(name);
        }
    }
    shell.args(["20m", "sh", "-ec", &format!("exec 2>&1; {script}")]);
    shell.envs([
        ("SOURCE", env!("CARGO_MANIFEST_DIR")),
        ("REAL_CARGO", env!("CARGO")),
        ("SERVER", "shop"),
        ("OF_USER", "1"),
    ]);
    let output = shell.current_dir(workspace()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        Ok(text)
    } else {
        Err(text)
    }
}

/// Runs one test, and returns a line for each compilation.
fn compilations(command: &str) -> Result<String> {
    let output = shell(&format!(": > compiled; {command}"))?;
    if !output.contains(" 1 passed") {
        return Err(output);
    }
    Ok(fs::read_to_string(workspace().join("compiled")).unwrap())
}

fn an_edit_is_compiled_once(command: &str) -> Result {
    let compiled = compilations(&format!("{EDIT}; {command}"))?;
    let distinct = BTreeSet::from_iter(compiled.lines());
    if distinct.is_empty() || distinct.len() < compiled.lines().count() {
        return Err(format!("an edit has compiled:\n{compiled}"));
    }
    Ok(())
}

fn nothing_is_compiled_twice(command: &str) -> Result {
    an_edit_is_compiled_once(command)?;
    nothing_is_compiled(command)
}

fn nothing_is_compiled(command: &str) -> Result {
    match &*compilations(command)? {
        "" => Ok(()),
        compiled => Err(format!("the second run has compiled:\n{compiled}")),
    }
}

fn the_dev_dependency_is_compiled_once(command: &str) -> Result {
    let compiled = compilations(&format!("{EDIT}; {command}"))?;
    match compiled
        .lines()
        .filter(|it| it.starts_with("probe "))
        .count()
    {
        1 => Ok(()),
        _ => Err(format!("an edit has compiled:\n{compiled}")),
    }
}

fn the_server_is_right(command: &str) -> Result {
    compilations(&format!("{EDIT}; {command}")).map(drop)
}

fn the_build_is_refused(command: &str) -> Result {
    match shell(command) {
        Err(output) if output.contains("requires the features") => Ok(()),
        Ok(output) | Err(output) => Err(output),
    }
}

fn a_shared_function_runs_once(runner: &str) -> Result {
    shell(&format!(": > calls; {runner} -p e2e --test one --test two"))?;
    match shell("cat calls")?.lines().count() {
        1 => Ok(()),
        calls => Err(format!("the shared function has run {calls} times")),
    }
}

#[test]
fn the_server_is_fresh_and_compiled_once() {
    fs::create_dir_all(workspace()).unwrap();
    shell(include_str!("rebuilds.sh")).unwrap_or_else(|output| panic!("{output}"));
    let mut failed = Vec::new();
    let mut expect = |check: fn(&str) -> Result, command| {
        if let Err(problem) = check(command) {
            println!("failed: {command}\n{problem}");
            failed.push(command);
        }
    };

    for command in RUNS.iter().chain(RUNS_WITHOUT_RUNNER) {
        expect(nothing_is_compiled_twice, *command);
    }
    for runner in [
        "tools/.cargo-wrapped test",
        "tools/cargo-1 test",
        "tools/.cargo-nextest-wrapped nextest run",
    ] {
        expect(a_shared_function_runs_once, runner);
    }
    expect(
        an_edit_is_compiled_once,
        "NEVER_FRESH=1 cargo test -p shop --test own",
    );
    // An earlier run has left `target/debug/admin`.
    expect(
        the_build_is_refused,
        "SERVER=admin cargo test -p shop --test own",
    );
    for command in [
        "MEANWHILE='cargo build --features mock' cargo test -p shop --test own",
        "MEANWHILE='cargo build --features common/mock' cargo test -p shop --test own",
        "MEANWHILE='RUSTFLAGS=--cfg=mock cargo build -F common/testing' \
         cargo test -p shop --test own",
        // A copy, as cargo makes on macOS, does not lead to its fingerprint.
        "MEANWHILE='cargo build -F mock && cd ../target/debug && cp shop new && mv new shop' \
         cargo test -p shop --test own",
    ] {
        expect(the_server_is_right, command);
    }
    expect(
        the_dev_dependency_is_compiled_once,
        "SERVER=solo CARGO_PROFILE_DEV_PANIC=abort cargo test -p solo --lib",
    );

    let configured = r#"export ARGS="--config env.OF_USER.value='2' --config env.OF_USER.force=true"
        SERVER=kv EXPECTED=2 ANY_CLOCK=1 cargo test -p e2e --test other"#;
    expect(the_server_is_right, configured);
    expect(nothing_is_compiled, configured);

    expect(
        the_server_is_right,
        "echo broken > shop/examples/demo.rs; cargo test -p shop --lib",
    );
    let gated = "example = [{ name = 'demo', required-features = ['admin'] }]";
    shell(&format!("echo \"{gated}\" >> shop/Cargo.toml")).unwrap();
    expect(nothing_is_compiled_twice, "cargo test -p shop --lib");

    // The dev-dependencies of a package outside the run do not change its server.
    for (name, path) in [("store", "../foreign/store"), ("common", "../common")] {
        let mock = format!("dev-dependencies.{name} = {{ path = '{path}', features = ['mock'] }}");
        shell(&format!(
            "sed -i /^dev-/d kv/Cargo.toml; echo \"{mock}\" >> kv/Cargo.toml"
        ))
        .unwrap();
        expect(
            the_server_is_right,
            "SERVER=kv ANY_CLOCK=1 cargo test -p e2e --test other",
        );
    }

    assert!(failed.is_empty(), "{failed:#?}");
}
