//! What real programs print when they crash is a warning, if a peer prints it and survives.

use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, Folder, command, driven, run, variable};

use crate::servers::{self, sh};
use crate::strict::is_silent;

#[peer_test]
#[ignore = "other tests run it"]
async fn printing() -> peer::Result {
    let parent = ct_peer!(sh(r#"printf '%s\n' "$0""#).args([variable("SAMPLE")])).await?;
    assert_eq!(support::gone(&parent).await, peer::Reason::Exited(0));
    Ok(())
}

/// Runs `program` in a temporary folder, which takes its core dump.
fn output(program: &mut Command) -> String {
    run(program
        .current_dir(Folder::new().path(""))
        .env("LC_ALL", "C"))
    .text()
}

#[track_caller]
fn warns(sample: &str, quoted: &str) {
    let text = run(driven!("printing").env("SAMPLE", sample))
        .passed()
        .text();
    let warnings = text
        .lines()
        .filter(|line| line.contains("`formats::printing`") && line.contains(quoted));
    assert_eq!(warnings.count(), 1, "{quoted}\n{sample}\n{text}");
}

fn crash_signals() -> impl Iterator<Item = i32> {
    (1..32).filter(|signal| peer::Reason::Killed(*signal).is_crash_signal())
}

#[peer_test(timetrap = "2m")]
fn node_js() {
    let node = installed("node", "nodejs");
    let sample = |script| output(command(&node).args(["--max-old-space-size=16", "-e", script]));
    for (script, quoted) in [
        ("fs.readFile('missing', error => { throw error })", "ENOENT"),
        (
            "class NotLeader extends Error { name = 'NotLeader' }; throw new NotLeader('ask 2')",
            "ask 2",
        ),
        ("throw { term: 7 }", "term: 7"),
        ("Promise.reject(7)", "UnhandledPromiseRejection"),
        (
            "for (const all = []; ; ) all.push(Array(1e5).fill(1))",
            "out of memory",
        ),
    ] {
        warns(&sample(script), quoted);
    }
    let caught = "console.log('Node.js', process.version); fs.readFile('missing', console.error); \
        try { new vm.Script('x y') } catch (error) { console.log(error) }";
    is_silent(&run(driven!("printing").env("SAMPLE", sample(caught))));
}

#[peer_test(timetrap = "2m")]
fn shells() {
    for (shell, package) in [
        ("bash", "bash"),
        ("dash", "dash"),
        ("busybox", "busybox-static"),
    ] {
        for signal in crash_signals() {
            let mut program = command(installed(shell, package));
            program.args((shell == "busybox").then_some("sh"));
            let sample = output(
                program
                    .arg("-c")
                    .arg(format!("sh -c 'kill -{signal} $$'; true")),
            );
            warns(&sample, sample.trim());
        }
    }
}

fn corrupting_heap(flags: &str) -> Command {
    let mut program = command("sh");
    program
        .args([
            "-c",
            &format!(r#"cc -w {flags} "$0" -o heap && exec ./heap"#),
        ])
        .arg(servers::source("heap.c"));
    program
}

#[cfg(target_env = "gnu")]
#[peer_test(timetrap = "2m")]
fn glibc() {
    warns(&output(&mut corrupting_heap("")), "corrupted");
}

#[peer_test(timetrap = "2m")]
fn a_sanitizer_that_names_the_executable() {
    servers::needs_sanitizer("address");
    warns(
        &output(corrupting_heap("-fsanitize=address").env("ASAN_OPTIONS", "log_exe_name=1")),
        "use-after-free",
    );
}

#[peer_test(timetrap = "5m", crashes = "ignore")]
async fn go() -> peer::Result {
    for signal in crash_signals() {
        let port = free_port()?;
        let options = StartOptions::new()
            .program(servers::go())
            .args([port.to_string()])
            .ready(Ready::Tcp(port));
        let server = ct_peer!(options.wait_boot(WaitBoot::For(DEADLINE))).await?;
        output(command("sh").args([
            "-c",
            &format!("kill -{signal} {}", server.os_pid().unwrap()),
        ]));
        support::gone(&server).await;
        let mut lines = Vec::new();
        while let Ok(line) = server.next_line().await {
            lines.push(line.text().to_owned());
        }
        warns(&lines.join("\n"), &lines[0]);
    }
    Ok(())
}

#[peer_test(timetrap = "2m")]
fn java_out_of_memory() {
    let java = servers::java();
    let mut program = command(&java[0]);
    program
        .args(["-Xmx16m", "-XX:+ExitOnOutOfMemoryError"])
        .args(&java[1..])
        .arg("allocate");
    warns(&output(&mut program), "OutOfMemoryError");
}
