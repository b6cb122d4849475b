//! Wraps the programs of this machine for a test.

use std::fs;

use support::*;

/// Returns a `PATH` in which `program` first runs `script`, and then the real program of `path`.
pub(crate) fn wrap_in(path: &str, program: &str, script: &str) -> peer::Result<String> {
    let folder = peer::priv_dir()?.join(peer::random_name("bin"));
    fs::create_dir(&folder)?;
    write_program(
        &folder.join(program),
        &format!("#!/bin/sh\nPATH=${{PATH#*:}}\n{script}\nexec {program} \"$@\"\n"),
    );
    Ok(format!("{}:{path}", folder.display()))
}

/// Does the same for the `PATH` of this process.
pub(crate) fn wrap(program: &str, script: &str) -> peer::Result<String> {
    wrap_in(&variable("PATH"), program, script)
}
