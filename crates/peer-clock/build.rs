//! Enables clocks on Linux with glibc on x86-64, unless the build selects the portable back end.

fn main() {
    println!("cargo::rerun-if-env-changed=PEER_BUILD_PORTABLE");
    println!("cargo::rustc-check-cfg=cfg(clocks)");
    let is = |variable, value| std::env::var(variable).is_ok_and(|found| found == value);
    let is_linux = is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu");
    if is_linux && is("CARGO_CFG_TARGET_ARCH", "x86_64") && !is("PEER_BUILD_PORTABLE", "1") {
        println!("cargo::rustc-cfg=clocks");
    }
}
