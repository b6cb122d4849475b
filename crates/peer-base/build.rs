//! The build script of every crate that has one: the others are symbolic links to this file. It
//! selects the back end of `src/os`, and the features that work with it.

use std::env;

/// Selects the portable back end on Linux with glibc, too, so that it can be tested there.
const PORTABLE: &str = "PEER_BUILD_PORTABLE";

fn main() {
    println!("cargo::rerun-if-env-changed={PORTABLE}");
    let is_linux = is("CARGO_CFG_TARGET_OS", "linux")
        && is("CARGO_CFG_TARGET_ENV", "gnu")
        && !is(PORTABLE, "1");
    let is_x86 = is("CARGO_CFG_TARGET_ARCH", "x86_64");
    let can_unwind = is_x86 || is("CARGO_CFG_TARGET_ARCH", "aarch64");
    // Cargo also sets this variable for the tests of the package, so only the crate that reads it
    // gets it.
    if is("CARGO_PKG_NAME", "peer-runtime") {
        println!(
            "cargo::rustc-env=PEER_PLATFORM={}",
            env::var("TARGET").unwrap_or_default()
        );
    }
    define("linux_backend", is_linux);
    define("clocks", is_linux && is_x86);
    define("sanitized", env::var_os("CARGO_CFG_SANITIZE").is_some());
    // Elsewhere these features compile to stand-ins, so that one Cargo.toml serves a whole team.
    define("hosts", is_linux && is("CARGO_FEATURE_HOSTS", "1"));
    define(
        "stacks",
        is_linux && can_unwind && is("CARGO_FEATURE_STACKS", "1"),
    );
    define(
        "exec",
        is_linux && is_x86 && is("CARGO_FEATURE_TRACER", "1"),
    );
}

fn is(variable: &str, value: &str) -> bool {
    env::var(variable).is_ok_and(|found| found == value)
}

fn define(name: &str, is_set: bool) {
    println!("cargo::rustc-check-cfg=cfg({name})");
    if is_set {
        println!("cargo::rustc-cfg={name}");
    }
}
