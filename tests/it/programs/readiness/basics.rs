//! When a program counts as ready, and the errors of programs that never do.

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use peer::BootNotices;

use super::*;

pub(super) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Starts a program without waiting. Asserts that the program becomes ready after `act`, and not
/// earlier.
pub(super) async fn becomes_ready(options: StartOptions, act: impl FnOnce()) -> peer::Result<Peer> {
    let mut boots = BootNotices::new();
    let peer = peer::start_link(options.wait_boot(boots.tagged("server"))).await?;
    assert!(boots.recv_within(SOON).await.unwrap_err().is_timeout());
    assert_eq!(peer.state(), PeerState::Booting);
    act();
    assert_eq!(boots.recv().await?.outcome?, peer.node());
    assert_eq!(peer.state(), PeerState::Running);
    Ok(peer)
}

#[peer_test]
async fn spawned_is_ready_at_once_and_all_is_as_with_a_node() -> peer::Result {
    for ready in [None, Some(Ready::Spawned), Some(Ready::default())] {
        let name = ct_peer_name!();
        let mut options = StartOptions::new()
            .program("sleep")
            .args(["1000"])
            .name(&name);
        if let Some(ready) = ready {
            options = options.ready(ready);
        }
        let peer = peer::start_link(options.clone()).await?;
        assert_eq!(peer.state(), PeerState::Running);
        let here = peer::node::name();
        assert_eq!(
            peer.node(),
            format!("{name}@{}", here.split_once('@').unwrap().1)
        );
        assert_eq!(peer.command_line(), ["sleep", "1000"]);
        let program = std::fs::read_link(format!("/proc/{}/exe", peer.os_pid().unwrap()))?;
        assert_eq!(program, std::fs::canonicalize(which("sleep"))?);
        // The program holds its name, like a node.
        assert!(refused(peer::start_link(options)).await.is_name_in_use());
        peer.stop().await?;
        assert_eq!(peer.state(), PeerState::Down(Reason::Stopped));
        assert!(is_gone(peer.os_pid().unwrap()));
        assert!(peer.stop().await.unwrap_err().is_noproc());
    }
    Ok(())
}

#[peer_test]
async fn the_call_reads_well() -> peer::Result {
    let server = ct_peer!({
        program: "sh",
        args: ["-c", "echo '* Ready to accept connections'; exec sleep 1000"],
        ready: Ready::Line("Ready to accept"),
        env: [("LANG", "C")],
        peer_down: PeerDown::Crash,
    })
    .await?;
    assert!(
        server.name().contains("the_call_reads_well"),
        "{}",
        server.name()
    );
    let options = server.options().to_string();
    says(
        &options,
        &["program: \"sh\"", "ready: Line(\"Ready to accept\")"],
    );
    assert!(!options.contains("connection:"), "{options}");
    Ok(())
}

#[peer_test]
async fn a_line_may_arrive_in_pieces_without_a_line_break() -> peer::Result {
    let folder = Folder::new();
    let fifo = folder.fifo("fifo");
    // The text comes on standard error, after much other output, in two writes, and without a line
    // break.
    let script = r#"seq 100000; printf 'Ready Ready to' >&2; read -r line < "$1"; printf ' accept' >&2; exec sleep 1000"#;
    let options = shell(script, [text(&fifo)]).ready(Ready::Line("Ready to accept"));
    becomes_ready(options, || release(&fifo)).await?;
    Ok(())
}

#[peer_test]
async fn a_text_in_two_lines_is_in_no_line() -> peer::Result {
    let folder = Folder::new();
    let fifo = folder.fifo("fifo");
    let script = r#"echo Ready to; echo accept; echo not yet; read -r line < "$1"; echo Ready to accept; exec sleep 1000"#;
    let options = shell(script, [text(&fifo)]).ready(Ready::Line("Ready to accept"));
    let mut boots = BootNotices::new();
    let peer = peer::start_link(options.wait_boot(boots.tagged("server"))).await?;
    // The origin has read all lines up to this one.
    printed(&peer, "not yet").await;
    assert_eq!(peer.state(), PeerState::Booting);
    release(&fifo);
    assert_eq!(boots.recv().await?.outcome?, peer.node());
    Ok(())
}

/// A server that listens when the test releases its fifo.
#[test]
#[ignore = "run by `by_a_port`"]
fn driven_server() {
    std::fs::read(variable("PEER_TEST_FIFO")).unwrap();
    let listener = TcpListener::bind((
        Ipv4Addr::LOCALHOST,
        variable("PEER_TEST_PORT").parse().unwrap(),
    ))
    .unwrap();
    loop {
        listener.accept().unwrap();
    }
}

#[peer_test]
async fn by_a_port() -> peer::Result {
    let folder = Folder::new();
    for again in 0..3 {
        let fifo = folder.fifo(&format!("fifo{again}"));
        let port = peer::free_port().unwrap();
        let options = StartOptions::new()
            .name(ct_peer_name!())
            .program(std::env::current_exe()?)
            .args(["--ignored", "--exact", "program::ready::driven_server"])
            .env([
                ("PEER_TEST_FIFO", text(&fifo)),
                ("PEER_TEST_PORT", &port.to_string()),
            ])
            .ready(if again == 0 {
                Ready::TcpAt(Ipv4Addr::LOCALHOST, port)
            } else {
                Ready::Tcp(port)
            });
        let peer = becomes_ready(options.clone(), || release(&fifo)).await?;
        // Another program cannot become ready by a port on which this one listens.
        let error = refused(peer::start_link(options.name(ct_peer_name!()))).await;
        assert!(error.is_bad_option(), "{error}");
        says(
            &error,
            &["`ready: ", &format!("127.0.0.1:{port}"), "free port"],
        );
        peer.stop().await?;
        can_bind(port)?;
    }
    Ok(())
}

#[peer_test]
async fn a_file_of_an_earlier_run_does_not_count() -> peer::Result {
    let folder = Folder::new();
    let file = folder.path("ready");
    let script = r#"read -r line < "$1"; eval "$2"; echo written; exec sleep 1000"#;
    // There is no file yet; the same file is written again; the file is replaced; the file gets a
    // new time.
    let writes = [
        r#"echo a > "$3""#,
        r#"echo a > "$3""#,
        r#"rm "$3"; echo a > "$3""#,
        r#"touch "$3""#,
    ];
    for (round, write) in writes.into_iter().enumerate() {
        let fifo = folder.fifo(&format!("fifo{round}"));
        let options = shell(script, [text(&fifo), write, text(&file)]).ready(Ready::File(&file));
        let peer = becomes_ready(options, || release(&fifo)).await?;
        // The program is ready once the shell has opened the file, which is before it writes.
        printed(&peer, "written").await;
        peer.stop().await?;
        assert_eq!(std::fs::read(&file)?, b"a\n");
    }
    // A relative path starts in the directory of the program.
    let options = shell(r#"echo a > now; exec sleep 1000"#, [])
        .current_dir(folder.path(""))
        .ready(Ready::File("now"));
    peer::start_link(patient(options)).await?;
    Ok(())
}

#[peer_test]
async fn by_a_probe() -> peer::Result {
    let folder = Folder::new();
    let (file, fifo) = (folder.path("ready"), folder.fifo("fifo"));
    let script = r#"read -r line < "$1"; : > "$2"; exec sleep 1000"#;
    let options = shell(script, [text(&fifo), text(&file)])
        .ready(Ready::Probe(("test", ["-e", text(&file)])));
    becomes_ready(options, || release(&fifo))
        .await?
        .stop()
        .await?;
    // The probe has the directory and the environment of the program, and no input.
    let script = r#"[ "$MODE" = test ] && [ "$PWD" = / ] && ! read -r line && [ -e "$0" ]"#;
    let file = folder.path("second");
    let options = shell(r#": > "$1"; exec sleep 1000"#, [text(&file)])
        .env([("MODE", "test")])
        .current_dir("/");
    peer::start_link(patient(
        options.ready(Ready::Probe(("sh", ["-c", script, text(&file)]))),
    ))
    .await?;
    Ok(())
}

#[peer_test]
async fn a_probe_that_succeeds_without_the_program_is_refused() {
    let options = shell("exec sleep 1000", []).ready(Ready::Probe("true"));
    let error = refused(peer::start_link(options)).await;
    assert!(error.is_bad_option() && error.node().is_none(), "{error}");
    says(
        &error,
        &[
            "`ready: Probe(\"true\")`",
            "succeeds before the program has started",
            wording::EARLIER_SERVER,
        ],
    );
}

#[peer_test]
async fn a_file_that_an_earlier_server_still_writes_does_not_count() -> peer::Result {
    let log = peer::priv_dir()?.join("log");
    let script = r#"exec 3>> "$1"; echo open; while sleep 0.01; do echo alive >&3; done"#;
    peer::start_link(shell(script, [text(&log)]).ready(Ready::Line("open"))).await?;
    let options = shell("exec sleep 1000", []).ready(Ready::File(&log));
    times_out(
        options,
        &["has had the file open for writing since before the peer was started"],
    )
    .await;
    Ok(())
}

#[peer_test]
async fn probes_do_not_survive() -> peer::Result {
    let line = Lifeline::new();
    let exe = std::env::current_exe()?
        .into_os_string()
        .into_string()
        .unwrap();
    let probe = (
        exe.as_str(),
        [
            "--ignored",
            "--exact",
            "program::ready::driven_probe",
            "--nocapture",
        ],
    );
    for stop in [true, false] {
        let options =
            shell("exec sleep 1000", []).env([("PEER_TEST_PORT", line.port().to_string())]);
        let options = options.ready(Ready::Probe(probe));
        let mut probe = if stop {
            let peer = peer::start_link(options.wait_boot(WaitBoot::No)).await?;
            assert!(
                !line.held().is_held(DEADLINE),
                "the run before the spawn is still there"
            );
            let mut probe = line.held();
            assert!(probe.is_held(SOON));
            assert_eq!(peer.state(), PeerState::Booting);
            peer.stop().await?;
            probe
        } else {
            let error = refused(peer::start_link(
                options.wait_boot(WaitBoot::For(Duration::from_secs(2))),
            ))
            .await;
            assert!(error.is_boot_failed() && error.is_timeout(), "{error}");
            assert!(
                !line.held().is_held(DEADLINE),
                "the run before the spawn is still there"
            );
            line.held()
        };
        assert!(!probe.is_held(DEADLINE), "the probe is still there");
    }
    Ok(())
}

/// A probe that does not end.
#[test]
#[ignore = "run by `probes_do_not_survive`"]
fn driven_probe() {
    hold(std::env::var("PEER_TEST_PORT").unwrap().parse().unwrap());
    loop {
        std::thread::park();
    }
}

#[peer_test]
async fn a_probe_that_does_not_finish_is_reported_with_its_output() {
    let script = r#"echo thinking; exec sleep 1000"#;
    let options = shell("exec sleep 1000", []).ready(Ready::Probe(("sh", ["-c", script])));
    times_out(
        options,
        &[
            "a run of the probe had not finished after",
            "and it printed:",
            "thinking\n",
        ],
    )
    .await;
}

/// Asserts that the start times out, and that its error has `words`. On a busy machine the program
/// may not have run when the time is over, so the time doubles until the error has them.
pub(super) async fn times_out(options: StartOptions, words: &[&str]) -> peer::Error {
    let mut limit = SOON;
    loop {
        let error = refused(peer::start_link(
            options.clone().wait_boot(WaitBoot::For(limit)),
        ))
        .await;
        assert!(error.is_boot_failed() && error.is_timeout(), "{error}");
        assert_eq!(error.down_reason(), Some(&Reason::BootTimeout));
        says(&error, &[&format!(" {limit:?}"), "sh -c"]);
        limit *= 2;
        if limit > DEADLINE / 4 || words.iter().all(|word| error.to_string().contains(word)) {
            says(&error, words);
            return error;
        }
    }
}

#[peer_test]
async fn a_boot_time_out_reports_what_it_waited_for() {
    let folder = Folder::new();
    let stale = folder.path("stale");
    std::fs::write(&stale, "x").unwrap();
    let port = peer::free_port().unwrap();
    let never = PathBuf::from("/nowhere/ready");
    let probe = Ready::Probe(("sh", ["-c", "echo no quorum; exit 7"]));
    let cases: [(Ready, &[&str]); 6] = [
        (Ready::Line("Ready"), &["a line that contains \"Ready\""]),
        (
            Ready::Tcp(port),
            &[
                &format!("a listener on 127.0.0.1:{port}"),
                "Connection refused",
            ],
        ),
        (
            Ready::TcpAt([127, 0, 0, 2], port),
            &[&format!("a listener on 127.0.0.2:{port}")],
        ),
        (
            Ready::File(&never),
            &["the file \"/nowhere/ready\"", "No such file"],
        ),
        (
            Ready::File(&stale),
            &[
                "stale\"",
                "the file has not changed since the program started",
            ],
        ),
        (
            probe,
            &[
                "exit status 0 of the probe (\"sh\",",
                &format!("its last run: {}", Reason::Exited(7)),
                "no quorum",
            ],
        ),
    ];
    for (ready, said) in cases {
        let options = shell("echo starting; exec sleep 1000", []).ready(ready);
        let error = times_out(
            options,
            &[
                said,
                &[
                    "not ready within",
                    ": waited for",
                    "`wait_boot`",
                    "| starting",
                ],
            ]
            .concat(),
        )
        .await;
        assert!(!error.to_string().contains("closed its output"), "{error}");
    }
    // This program has closed its output, so the origin cannot see its lines.
    let options = shell("exec >&- 2>&-; exec sleep 1000", []).ready(Ready::Line("Ready"));
    times_out(
        options,
        &["a line that contains \"Ready\"", "it has closed its output"],
    )
    .await;
}

#[peer_test]
async fn a_program_that_exits_before_it_is_ready_is_reported_at_once() {
    let kinds = || {
        let probe = Ready::Probe(("sh", ["-c", "exec sleep 1000"]));
        [
            Ready::Line("Ready"),
            Ready::Tcp(peer::free_port().unwrap()),
            Ready::File("/nowhere/ready"),
            probe,
        ]
    };
    for ready in kinds() {
        let script = "echo no space left on device >&2; exit 3";
        let error = refused(peer::start_link(patient(shell(script, []).ready(ready)))).await;
        assert!(error.is_boot_failed() && !error.is_timeout(), "{error}");
        assert_eq!(error.down_reason(), Some(&Reason::Exited(3)));
        says(
            &error,
            &[
                &format!("ended before it was ready: {}", Reason::Exited(3)),
                "sh -c",
                "| no space left on device",
            ],
        );
    }
    for ready in kinds() {
        let error = refused(peer::start_link(patient(
            shell("kill -9 $$", []).ready(ready),
        )))
        .await;
        assert_eq!(error.down_reason(), Some(&Reason::Killed(9)));
        says(&error, &[&Reason::Killed(9).to_string()]);
    }
    let daemon = "echo going to the background; sleep 0 &";
    let error = refused(peer::start_link(patient(
        shell(daemon, []).ready(Ready::Line("Ready")),
    )))
    .await;
    says(
        &error,
        &[&Reason::Exited(0).to_string(), "stay in the foreground"],
    );
}

#[peer_test(strict)]
async fn a_program_that_is_ready_just_before_its_exit_has_started() -> peer::Result {
    let file = priv_dir()?.join("done");
    let checked = file.clone();
    let kinds = [
        (Ready::Line("finished"), 0),
        (Ready::Line("finished"), 3),
        (Ready::File(&file), 0),
        (Ready::Probe(("test", ["-f", text(&file)])), 0),
        (
            Ready::Check(move || std::future::ready(checked.exists())),
            0,
        ),
    ];
    for (ready, status) in kinds.iter().cycle().take(50) {
        let options = shell(
            r#": >"$1"; printf finished; exit $2"#,
            [text(&file), &status.to_string()],
        );
        assert_eq!(
            ct_peer!(options.ready(ready.clone())).await?.gone().await,
            Reason::Exited(*status)
        );
        std::fs::remove_file(&file)?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "another test runs it"]
async fn driven_daemon() -> peer::Result {
    let file = priv_dir()?.join("pid");
    // This holds only once the daemon has been killed, so it cannot come before the exit of the
    // parent.
    let ready = Ready::Probe((
        "sh",
        [
            "-c",
            r#"test -s "$0" && ! kill -0 $(cat "$0")"#,
            text(&file),
        ],
    ));
    println!(
        "{}",
        ct_peer!(shell(r#"sleep 1000 & echo $! >"$1""#, [text(&file)]).ready(ready))
            .await
            .unwrap_err()
    );
    Ok(())
}

#[test]
fn readiness_does_not_count_after_an_exit_that_leaves_a_daemon() {
    run(&mut driven!("driven_daemon"))
        .passed()
        .says(&["stay in the foreground", "leaked process"]);
}

#[peer_test]
async fn a_notice_is_sent_only_on_request() -> peer::Result {
    let options = shell("exit 3", [])
        .ready(Ready::Line("Ready"))
        .wait_boot(WaitBoot::No);
    assert_eq!(
        gone(&peer::start_link(options).await?).await,
        Reason::Exited(3)
    );
    let mut boots = BootNotices::new();
    let options = shell("exit 4", [])
        .ready(Ready::Line("Ready"))
        .wait_boot(boots.tagged("server"));
    let peer = peer::start_link(options).await?;
    assert!(boots.recv().await?.outcome.unwrap_err().is_boot_failed());
    assert_eq!(gone(&peer).await, Reason::Exited(4));
    Ok(())
}

#[peer_test]
async fn a_program_that_cannot_be_executed_is_reported_at_once() {
    let folder = Folder::new();
    let (plain, none) = (folder.path("plain"), folder.path("none"));
    std::fs::write(&plain, "not a program").unwrap();
    let cases = [
        ("peer-test-no-such-program", "install the program"),
        (text(&none), "install the program"),
        (text(&plain), "chmod +x"),
    ];
    for (program, said) in cases {
        let options = StartOptions::new()
            .program(program)
            .ready(Ready::Line("Ready"));
        let error = refused(peer::start_link(patient(options))).await;
        assert!(
            error.is_boot_failed() && error.down_reason().is_none(),
            "{error}"
        );
        says(&error, &[program, "cannot execute", said]);
        // The same error of a probe is reported at once, too: another run would fail, as well.
        let options = shell("exec sleep 1000", []).ready(Ready::Probe(program));
        let error = refused(peer::start_link(patient(options))).await;
        assert!(error.is_boot_failed(), "{error}");
        says(
            &error,
            &[
                "the probe",
                program,
                "cannot execute",
                "the program was stopped",
            ],
        );
    }
}
