//! Selects the back end of `src/os`.

use std::env;

/// Selects the portable back end on any Unix, so that it can be tested on Linux.
const PORTABLE: &str = "PEER_BUILD_PORTABLE";

fn main() {
    println!("cargo::rerun-if-env-changed={PORTABLE}");
    println!("cargo::rustc-check-cfg=cfg(linux_backend)");
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    if is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") && !is(PORTABLE, "1") {
        println!("cargo::rustc-cfg=linux_backend");
    }
}
