//! Returns the start options of a program in each language, from its source text.

use peer::prelude::*;
use support::clocks::programs::write_source;
use support::installed::installed;
use support::{command, run};

pub(crate) fn go_program(text: &str) -> peer::Result<StartOptions> {
    let folder = priv_dir()?;
    let mut go = command(installed("go", "golang-go"));
    go.arg("build")
        .arg(write_source("program.go", text))
        .current_dir(&folder)
        .env("GOCACHE", folder.join("cache"));
    run(&mut go).passed();

    Ok(StartOptions::new().program(folder.join("program")))
}

pub(crate) fn java_program(class: &str, text: &str) -> peer::Result<StartOptions> {
    let mut javac = command(installed("javac", "default-jdk-headless"));
    javac.arg(write_source(&format!("{class}.java"), text));
    run(&mut javac).passed();

    Ok(StartOptions::new()
        .program(installed("java", "default-jdk-headless"))
        .args(["-XX:-UsePerfData", class])
        .current_dir(priv_dir()?))
}

pub(crate) fn python_program(text: &str) -> StartOptions {
    StartOptions::new()
        .program(installed("python3", "python3"))
        .args(["-c", text])
}

pub(crate) fn node_js_program(text: &str) -> StartOptions {
    StartOptions::new()
        .program(installed("node", "nodejs"))
        .args(["-e", text])
}

pub(crate) fn erlang_program(text: &str) -> StartOptions {
    StartOptions::new()
        .program(installed("erl", "erlang-base"))
        .args(["-noshell", "-eval", text])
        .own_dir(true)
}
