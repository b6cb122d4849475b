//! Selects the back end of `src/os`, as the build script of `peer-base` does.

use std::env;

/// Selects the portable back end on Linux with glibc, too, so that it can be tested there.
const PORTABLE: &str = "PEER_BUILD_PORTABLE";

fn main() {
    println!("cargo::rerun-if-env-changed={PORTABLE}");
    let is_linux = is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") && !is(PORTABLE, "1");
    define("linux_backend", is_linux);
    define("sanitized", env::var_os("CARGO_CFG_SANITIZE").is_some());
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
