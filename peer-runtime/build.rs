//! Selects the back end of `src/os`, and the features that work with it. Records the target platform.

use std::env;

/// Selects the portable back end on Linux with glibc, too, so that it can be tested there.
const PORTABLE: &str = "PEER_BUILD_PORTABLE";

fn main() {
    println!("cargo::rerun-if-env-changed={PORTABLE}");
    let is_linux = is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") && !is(PORTABLE, "1");
    println!("cargo::rustc-env=PEER_PLATFORM={}", env::var("TARGET").unwrap_or_default());
    define("linux_backend", is_linux);
    // Elsewhere this feature compiles to its stand-in, so that one Cargo.toml serves a whole team.
    define("hosts", is_linux && is("CARGO_FEATURE_HOSTS", "1"));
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
