//! Runs tests again with the newer releases of OTP that other versions of Debian have.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use peer::erlang::{Erlang, Term};
use peer::prelude::*;
use support::installed::skip_unavailable;
use support::{DEADLINE, fixtures, without_harness};

use super::rust_peers::run_otp_suite;
use super::{output_lines, script};

const DEBIAN_WITH_OTP_27: &str = "trixie";
const DEBIAN_WITH_OTP_29: &str = "sid";

/// The command that runs another one with the Erlang of this Debian. Ignores the test if that
/// Debian is not unpacked.
fn debian_prefix(debian: &str) -> [OsString; 2] {
    let script = script("debian");
    let debians = std::env::var_os("DEBIANS").unwrap_or_else(|| "/var/cache/peer-debian".into());
    let erl = PathBuf::from(debians).join(debian).join("usr/bin/erl");
    if !erl.exists() {
        skip_unavailable(format!(
            "there is no Erlang of Debian {debian}; run `{} {debian}` as root",
            script.display()
        ));
    }
    [script.into(), debian.into()]
}

#[peer_test(timetrap = "10m", leaks = "report")]
#[ignore = "slow: needs another Debian with a newer OTP"]
async fn rust_nodes_pass_the_cases_of_otp_27() -> peer::Result {
    run_otp_suite(&debian_prefix(DEBIAN_WITH_OTP_27)).await
}

#[peer_test(timetrap = "10m", leaks = "report")]
#[ignore = "slow: needs another Debian with a newer OTP"]
async fn rust_nodes_pass_the_cases_of_otp_29() -> peer::Result {
    run_otp_suite(&debian_prefix(DEBIAN_WITH_OTP_29)).await
}

/// Runs the tests of the module `origin` with the Erlang of another Debian.
async fn run_origin_tests(debian: &str) -> peer::Result {
    let [script, debian] = debian_prefix(debian);
    let mut tests = Command::new(script);
    without_harness(&mut tests)
        .arg(debian)
        .arg(std::env::current_exe()?)
        .arg("erlang::origin::")
        .env(fixtures::ALREADY_BUILT, "1")
        // With more slots, Erlang nodes would boot too slowly on a small machine.
        .env("PEER_JOBS", "8");

    let tests = peer::start_link(tests).await?;
    let reason = tests.gone().await;
    let lines = output_lines(&tests);
    let output = lines.join("\n");

    assert_eq!(reason, Reason::Exited(0), "{output}");
    let summary = lines
        .iter()
        .find(|line| line.starts_with("test result: ok."));
    assert!(!summary.ok_or(&*output)?.contains(" 0 passed"), "{output}");
    Ok(())
}

#[peer_test(timetrap = "10m", leaks = "report", weight = 20)]
#[ignore = "slow: needs another Debian with a newer OTP"]
async fn erlang_nodes_work_with_otp_27() -> peer::Result {
    run_origin_tests(DEBIAN_WITH_OTP_27).await
}

#[peer_test(timetrap = "10m", leaks = "report", weight = 20)]
#[ignore = "slow: needs another Debian with a newer OTP"]
async fn erlang_nodes_work_with_otp_29() -> peer::Result {
    run_origin_tests(DEBIAN_WITH_OTP_29).await
}

#[peer_test(weight = 3, leaks = "report")]
#[ignore = "slow: needs another Debian with a newer OTP"]
async fn native_records_are_terms_and_structs() -> peer::Result {
    #[derive(Debug, serde::Deserialize)]
    struct Point {
        x: u8,
        y: String,
    }

    const LOAD_MODULE: &str = r#"
        Forms = ["-module(geo).", "-export([new/0]).", "-record #point{x, y}.",
            "new() -> #point{x = 1, y = two}."],
        Parse = fun(Form) -> element(2, erl_parse:parse_form(element(2, erl_scan:string(Form)))) end,
        {ok, geo, Code} = compile:forms(lists:map(Parse, Forms)),
        {module, geo} = code:load_binary(geo, "", Code), ok"#;

    let [script, debian] = debian_prefix(DEBIAN_WITH_OTP_29);
    for connection in [Connection::StandardIo, Connection::Distribution] {
        let exec = (&script, [debian.as_os_str(), "erl".as_ref()]);
        let node = ct_peer!({ erlang: Erlang::new(), exec: exec, connection: connection }).await?;
        let () = node.eval(LOAD_MODULE).timeout(DEADLINE).await?;

        let point: Point = node.apply("geo", "new", ()).await?;
        assert_eq!(point.x, 1);
        assert_eq!(point.y, "two");

        let record: Term = node.apply("geo", "new", ()).await?;
        assert_eq!(record.to_string(), "#geo:point{x = 1,y = two}");
        let returned: Term = node.apply("erlang", "hd", ([&record],)).await?;
        assert_eq!(returned, record);
    }
    Ok(())
}
