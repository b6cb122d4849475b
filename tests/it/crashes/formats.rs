//! What real programs print when they crash is a warning, if a peer prints it and survives.

use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::warnings::assert_silent;
use support::{DEADLINE, Folder, Ran, command, gone, run, under_libtest};

use super::servers;

/// Runs `program` in a temporary folder, which receives its core dump.
fn output_of(program: &mut Command) -> String {
    let folder = Folder::new();
    run(program.current_dir(folder.path("")).env("LC_ALL", "C")).text()
}

/// Runs a test whose peer prints `sample`.
fn print_in_peer(sample: &str) -> Ran {
    run(under_libtest!("printing").env("SAMPLE", sample))
}

/// Asserts that `sample` causes exactly one warning with the text `quoted`.
#[track_caller]
fn assert_warns(sample: &str, quoted: &str) {
    let text = print_in_peer(sample).passed().text();
    let warnings = text
        .lines()
        .filter(|line| line.contains("`crashes::formats::printing`") && line.contains(quoted));
    assert_eq!(warnings.count(), 1, "{quoted}\n{sample}\n{text}");
}

fn crash_signals() -> impl Iterator<Item = i32> {
    (1..32).filter(|signal| Reason::Killed(*signal).is_crash_signal())
}

#[peer_test]
fn node_js() {
    let node = installed("node", "nodejs");
    let sample = |script| output_of(command(&node).args(["--max-old-space-size=16", "-e", script]));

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
        assert_warns(&sample(script), quoted);
    }

    let caught = "console.log('Node.js', process.version); fs.readFile('missing', console.error); \
        try { new vm.Script('x y') } catch (error) { console.log(error) }";
    assert_silent(print_in_peer(&sample(caught)));
}

#[peer_test]
fn shells() {
    for (shell, package) in [
        ("bash", "bash"),
        ("dash", "dash"),
        ("busybox", "busybox-static"),
    ] {
        for signal in crash_signals() {
            let mut program = command(installed(shell, package));
            if shell == "busybox" {
                program.arg("sh");
            }
            program.args(["-c", &format!("sh -c 'kill -{signal} $$'; true")]);

            let sample = output_of(&mut program);
            assert_warns(&sample, sample.trim());
        }
    }
}

/// A command that compiles `heap.c` with `flags`, and runs it.
fn corrupt_heap(flags: &str) -> Command {
    let script = format!(r#"cc -w {flags} "$0" -o heap && exec ./heap"#);
    let mut program = command("sh");
    program.args(["-c", &script]).arg(servers::source("heap.c"));
    program
}

#[cfg(target_env = "gnu")]
#[peer_test]
fn glibc() {
    let sample = output_of(&mut corrupt_heap(""));
    assert_warns(&sample, "corrupted");
}

#[peer_test]
fn a_sanitizer_that_names_the_executable() {
    servers::needs_sanitizer("address");
    let mut program = corrupt_heap("-fsanitize=address");
    let sample = output_of(program.env("ASAN_OPTIONS", "log_exe_name=1"));
    assert_warns(&sample, "use-after-free");
}

#[peer_test(crashes = "ignore")]
#[ignore = "slow: needs Go"]
async fn go() -> peer::Result {
    let program = servers::go();
    for signal in crash_signals() {
        let port = free_port()?;
        let options = StartOptions::new()
            .program(program.clone())
            .args([port.to_string()])
            .ready(Ready::Tcp(port))
            .wait_boot(WaitBoot::For(DEADLINE));
        let server = ct_peer!(options).await?;
        let kill = format!("kill -{signal} {}", server.os_pid().unwrap());
        run(command("sh").args(["-c", &kill])).passed();
        gone(&server).await;

        let mut lines = Vec::new();
        while let Ok(line) = server.next_line().await {
            lines.push(line.text().to_owned());
        }
        assert_warns(&lines.join("\n"), &lines[0]);
    }
    Ok(())
}

#[peer_test]
#[ignore = "slow: needs Java"]
fn java_out_of_memory() {
    let java = servers::java();
    let mut program = command(&java[0]);
    program
        .args(["-Xmx16m", "-XX:+ExitOnOutOfMemoryError"])
        .args(&java[1..])
        .arg("allocate");
    assert_warns(&output_of(&mut program), "OutOfMemoryError");
}
