//! `calls.c`, which writes and syncs the file `a` in ways that a shell does not offer.

use peer::prelude::*;

use crate::{command, run};

/// Compiles the program, so that the shells of this test can run it as `../calls WAY`.
pub fn compile_calls() {
    let source = crate::root().join("tests/fixtures/programs/disks/calls.c");
    let program = priv_dir().unwrap().join("calls");
    run(command("cc").arg("-o").args([program, source])).passed();
}

/// Returns a script that appends `old` to the file `a`, syncs it, and then runs the program. Most
/// ways overwrite the file with `new`.
pub fn calls_script(way: &str) -> String {
    format!("put a old; sync a; ../calls {way}")
}
