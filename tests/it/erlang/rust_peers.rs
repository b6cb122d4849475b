//! Rust nodes as peers of Erlang: a Common Test suite with the cases of OTP's own, on each release
//! of Erlang that is here.

use std::path::{Path, PathBuf};

use peer::erlang::{Erlang, Term};
use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::{DEADLINE, example, says};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/erlang");

/// Runs the suite, behind a prefix that reaches another Erlang.
async fn run_suite(prefix: &[PathBuf]) -> peer::Result {
    let folder = Path::new(FOLDER);
    let mut command = prefix.to_vec();
    command.extend([
        folder.join("otp/run"),
        "/usr/lib/erlang".into(),
        example("peer_node"),
    ]);
    let options = StartOptions::new().program((command.remove(0), command));
    let suite = peer::start_link(options.env([("CARGO_TARGET_DIR", peer::priv_dir()?)])).await?;
    let reason = suite.gone().await;
    let output: Vec<String> = suite
        .output()
        .iter()
        .map(|line| line.text().to_owned())
        .collect();
    let complete = output.iter().find(|line| line.contains("TEST COMPLETE"));
    let passed = complete.is_some_and(|line| line.contains(" 0 failed") && !line.contains(" 0 ok"));
    assert!(
        passed && reason == Reason::Exited(0),
        "{reason}:\n{}",
        output.join("\n")
    );
    // A case may need an option that an old release lacks. Any other skip must not pass unseen.
    if let Some(skipped) = output
        .iter()
        .find(|line| line.starts_with("skipped ") && !line.contains("has no option"))
    {
        skip_unavailable(format!("the suite {skipped}"));
    }
    Ok(())
}

/// The command that runs others with the Erlang of another Debian. Ignores the test if that is not
/// here.
fn debian_prefix(debian: &str) -> [PathBuf; 2] {
    let debians =
        std::env::var_os("DEBIANS").map_or_else(|| "/var/cache/peer-debian".into(), PathBuf::from);
    if !debians.join(debian).join("usr/bin/erl").exists() {
        skip_unavailable(format!(
            "there is no Erlang of Debian {debian}; run `tests/erlang/debian {debian}` as root"
        ));
    }
    [Path::new(FOLDER).join("debian"), debian.into()]
}

#[peer_test(timetrap = "5m", leaks = "report")]
async fn rust_nodes_pass_the_cases_of_otp() -> peer::Result {
    installed("ct_run", "erlang-common-test");
    run_suite(&[]).await
}

#[peer_test(timetrap = "5m", leaks = "report")]
async fn rust_nodes_pass_the_cases_of_otp_27() -> peer::Result {
    run_suite(&debian_prefix("trixie")).await
}

#[peer_test(timetrap = "5m", leaks = "report")]
async fn rust_nodes_pass_the_cases_of_otp_29() -> peer::Result {
    run_suite(&debian_prefix("sid")).await
}

/// Runs a text of Erlang in a node that is an origin itself.
async fn from_erlang(code: &str) -> peer::Result<Term> {
    installed("erl", "erlang-base");
    let erl = peer::start_link(StartOptions::new().erlang(Erlang::new())).await?;
    let node = example("peer_node");
    let dump = peer::priv_dir()?.join("dump");
    let code = code
        .replace("NODE", &format!("{node:?}"))
        .replace("FILE", &format!("{dump:?}"));
    let result = erl.eval(code).await?;
    erl.stop().await?;
    Ok(result)
}

#[peer_test]
async fn a_crash_has_a_dump() -> peer::Result {
    let start =
        "{ok, P, _} = peer:start(#{exec => NODE, connection => standard_io, peer_down => continue,
        args => [\"-env\", \"ERL_CRASH_DUMP\", FILE]}),";
    let wait =
        "(fun Wait() -> case peer:get_state(P) of {down, Reason} -> Reason; _ -> timer:sleep(10), Wait() end end)(),
        {ok, Dump} = file:read_file(FILE), binary_to_list(Dump)";
    // It prints nothing: OTP's control process crashes if it answers an I/O request of a node that
    // has ended.
    let aborted = from_erlang(&format!(
        "{start} peer:cast(P, peer_node, abort, []), {wait}"
    ))
    .await?;
    let text: String = aborted.get()?;
    assert!(text.contains("Slogan: killed by signal 06"), "{text}");
    Ok(())
}

#[peer_test]
async fn a_program_with_such_arguments_stays_a_program() -> peer::Result {
    let program = (example("peer_node"), ["-user", "peer", "--print", "mine"]);
    // Its main prints, with all of its arguments.
    let program = StartOptions::new()
        .program(program)
        .ready(Ready::Line("mine"));
    peer::start_link(program).await?.kill().await?;
    Ok(())
}

#[peer_test]
async fn peer_otp_is_a_switch() -> peer::Result {
    let program = (example("peer_node"), ["-user", "peer", "--print", "mine"]);
    let options = |value| {
        StartOptions::new()
            .program(program.clone())
            .env([("PEER_OTP", value)])
            .ready(Ready::Line("mine"))
    };
    for off in ["", "0", "Off"] {
        peer::start_link(options(off)).await?.kill().await?;
    }
    // A peer ends with its standard input, and prints through its origin.
    assert!(
        peer::start_link(options("Yes"))
            .await
            .unwrap_err()
            .is_boot_failed()
    );
    says(
        peer::start_link(options("perhaps")).await.unwrap_err(),
        &["PEER_OTP", "perhaps"],
    );
    Ok(())
}

#[peer_test(weight = 3, leaks = "report")]
async fn native_records_are_terms_and_structs() -> peer::Result {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Point {
        x: u8,
        y: String,
    }
    let [debian, release] = debian_prefix("sid");
    let module = r#"Forms = ["-module(geo).", "-export([new/0]).", "-record #point{x, y}.", "new() -> #point{x = 1, y = two}."],
        {ok, geo, Code} = compile:forms([element(2, erl_parse:parse_form(element(2, erl_scan:string(F)))) || F <- Forms]),
        {module, geo} = code:load_binary(geo, "", Code), ok"#;
    for connection in [Connection::StandardIo, Connection::Distribution] {
        let exec = (&debian, [release.as_path(), "erl".as_ref()]);
        let node = ct_peer!({ erlang: Erlang::new(), exec: exec, connection: connection }).await?;
        let () = node.eval(module).timeout(DEADLINE).await?;
        assert_eq!(
            node.apply::<Point, _>("geo", "new", ()).await?,
            Point {
                x: 1,
                y: "two".to_owned()
            }
        );
        let record: Term = node.apply("geo", "new", ()).await?;
        assert_eq!(record.to_string(), "#geo:point{x = 1,y = two}");
        assert_eq!(
            node.apply::<Term, _>("erlang", "hd", ([&record],)).await?,
            record
        );
    }
    Ok(())
}

/// Runs the tests of Erlang nodes with the Erlang of another Debian.
async fn run_origin_in(debian: &str) -> peer::Result {
    let prefix = debian_prefix(debian);
    let tests = std::env::current_exe()?;
    let run = StartOptions::new().program((
        prefix[0].clone(),
        [prefix[1].as_path(), &tests, "origin::".as_ref()],
    ));
    let run = peer::start_link(run).await?;
    let reason = run.gone().await;
    let output: Vec<String> = run
        .output()
        .iter()
        .map(|line| line.text().to_owned())
        .collect();
    let has_run = output
        .iter()
        .any(|line| line.starts_with("test result: ok.") && !line.contains(" 0 passed"));
    assert!(
        has_run && reason == Reason::Exited(0),
        "{reason}:\n{}",
        output.join("\n")
    );
    Ok(())
}

#[peer_test(timetrap = "5m", leaks = "report", weight = 20)]
async fn erlang_nodes_work_with_otp_27() -> peer::Result {
    run_origin_in("trixie").await
}

#[peer_test(timetrap = "5m", leaks = "report", weight = 20)]
async fn erlang_nodes_work_with_otp_29() -> peer::Result {
    run_origin_in("sid").await
}
