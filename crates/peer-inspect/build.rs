//! Enables process inspection on the platforms that support it.

use std::env;

/// Selects the portable back end on Linux with glibc, too, so that it can be tested there.
const PORTABLE: &str = "PEER_BUILD_PORTABLE";

fn main() {
    println!("cargo::rerun-if-env-changed={PORTABLE}");
    let is_linux = is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") && !is(PORTABLE, "1");
    let can_unwind = is("CARGO_CFG_TARGET_ARCH", "x86_64") || is("CARGO_CFG_TARGET_ARCH", "aarch64");
    // Elsewhere the feature compiles to a stand-in, so that one Cargo.toml serves a whole team.
    define("stacks", is_linux && can_unwind && is("CARGO_FEATURE_STACKS", "1"));
    define("exec", is_linux && is("CARGO_CFG_TARGET_ARCH", "x86_64") && is("CARGO_FEATURE_TRACER", "1"));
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
