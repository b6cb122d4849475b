//! Options that cannot be combined.

use super::*;

fn program() -> StartOptions {
    StartOptions::new().program("cat")
}

#[peer_test]
async fn node_options_are_refused_for_programs() {
    let cases: Vec<(StartOptions, [&str; 3])> = vec![
        (
            StartOptions::new().program(""),
            ["`program: ", "\"\"", "empty"],
        ),
        (
            StartOptions::new().program(("sh", ["a\0b"])),
            ["`program: ", "a\\0b", "NUL byte"],
        ),
        (
            program().exec("cat"),
            ["`exec: ", "\"cat\"", "remove it, or `program`"],
        ),
        (
            program().connection(Connection::Tcp(0)),
            ["`connection: ", "Tcp(0)", "no control connection"],
        ),
        (
            program().detached(false),
            ["`detached: ", "false", "output"],
        ),
        (
            program().frame_limit(1 << 20),
            ["`frame_limit: ", "1048576", "no messages"],
        ),
        (
            StartOptions::new().ready(Ready::Spawned),
            [
                "`ready: ",
                "Spawned",
                "this option applies only with `program` or `exec`",
            ],
        ),
        (
            StartOptions::new().exec("cat").ready(Ready::Tcp(0)),
            ["`ready: ", "Tcp(0)", "not 0"],
        ),
        (
            program().ready(Ready::Line("")),
            ["`ready: ", "Line(\"\")", "Ready::Spawned"],
        ),
        (
            program().ready(Ready::Line("a\nb")),
            ["`ready: ", "Line(\"a\\nb\")", "line break"],
        ),
        (
            program().ready(Ready::Tcp(0)),
            ["`ready: ", "Tcp(0)", "not 0"],
        ),
        (
            program().ready(Ready::File("")),
            ["`ready: ", "File(\"\")", "empty"],
        ),
        (
            program().ready(Ready::Probe("")),
            ["`ready: ", "Probe(\"\")", "empty"],
        ),
        (
            program().ready(Ready::Probe(("test", ["a\0b"]))),
            ["`ready: ", "a\\0b", "NUL byte"],
        ),
        (
            program().current_dir("/nowhere/at/all"),
            ["`current_dir: ", "\"/nowhere/at/all\"", "No such file"],
        ),
        (
            StartOptions::new().current_dir("/dev/null"),
            ["`current_dir: ", "\"/dev/null\"", "not a directory"],
        ),
        (
            StartOptions::new().current_dir(""),
            ["`current_dir: ", "\"\"", "No such file"],
        ),
        (
            StartOptions::new().current_dir("a\0b"),
            ["`current_dir: ", "a\\0b", "NUL byte"],
        ),
    ];
    for (options, said) in cases {
        let text = options.to_string();
        for start in [
            peer::start(options.clone()),
            peer::start_link(options.clone()),
            ct_peer!(options),
        ] {
            let error = refused(start).await;
            assert!(
                error.is_bad_option() && !error.is_boot_failed() && error.node().is_none(),
                "{text}: {error}"
            );
            says(&error, &said);
        }
    }
}

#[test]
fn ready_is_shown_as_it_is_written() {
    let shown = [
        (Ready::default(), "Spawned"),
        (Ready::Line(String::from("Ready")), "Line(\"Ready\")"),
        (Ready::Tcp(7000), "Tcp(7000)"),
        (Ready::TcpAt([10, 0, 0, 1], 7000), "TcpAt(10.0.0.1:7000)"),
        (Ready::File("pid"), "File(\"pid\")"),
        (Ready::Probe("ping"), "Probe(\"ping\")"),
        (
            Ready::Probe(("redis-cli", ["ping"])),
            "Probe((\"redis-cli\", [\"ping\"]))",
        ),
    ];
    for (ready, text) in shown {
        assert_eq!(ready.to_string(), text);
    }
}

/// Prints the signals that a process ignores, as bits.
const IGNORED: &str = "grep SigIgn /proc/self/status; exec sleep 1000";

#[peer_test]
#[ignore = "run by `signals_that_the_origin_ignores_are_reset`"]
async fn driven_signals() -> peer::Result {
    let peer = peer::start_link(patient(shell(IGNORED, []).ready(Ready::Line("SigIgn")))).await?;
    let words = last_words(&peer).await;
    let ignored = u64::from_str_radix(words.trim_start_matches("SigIgn:\t"), 16).unwrap();
    // The C library uses signals above 31 itself.
    assert_eq!(ignored & 0x7fff_ffff, 0, "{words}");
    Ok(())
}

#[peer_test]
async fn signals_that_the_origin_ignores_are_reset() {
    let mut origin = command("sh");
    // nohup ignores SIGHUP, and every Rust program ignores SIGPIPE.
    origin
        .args(["-c", "trap '' HUP PIPE; exec \"$@\"", "sh"])
        .arg(std::env::current_exe().unwrap());
    run(origin.args([
        "--ignored",
        "--exact",
        &test_name(module_path!(), "driven_signals"),
    ]))
    .passed();
}
