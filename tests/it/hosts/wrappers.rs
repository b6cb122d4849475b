//! Wraps a program of this machine in a script, to observe it or to make it fail.

use std::fs;

use support::{variable, write_program};

/// Returns a `PATH` in which `program` first runs `script`, and then the real program in `path`.
pub(super) fn wrap_in(path: &str, program: &str, script: &str) -> peer::Result<String> {
    let folder = peer::priv_dir()?.join(peer::random_name("bin"));
    fs::create_dir(&folder)?;
    write_program(
        &folder.join(program),
        &format!("#!/bin/sh\nPATH=${{PATH#*:}}\n{script}\nexec {program} \"$@\"\n"),
    );
    Ok(format!("{}:{path}", folder.display()))
}

/// Like [`wrap_in`], for the `PATH` of this process.
pub(super) fn wrap(program: &str, script: &str) -> peer::Result<String> {
    wrap_in(&variable("PATH"), program, script)
}
