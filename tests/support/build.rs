//! Stops a build for another system with one message, before the tests fail to compile there.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=the tests of this workspace need Linux; on macOS, run `cargo test` in \
             tests/consumers/platforms"
        );
    }
}
