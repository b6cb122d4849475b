//! Nodes that run this executable behind a prefix, such as a shell: `exec` and `post_process_args`.

use std::ffi::OsString;
use std::path::Path;

use peer::Exec;
use peer::prelude::*;
use support::nodes::{assert_is_node_of_this_build, own_args, working_directory};
use support::{CONNECTIONS, run, says, through_shell, tool_wrapper, under_libtest};

fn this_executable() -> OsString {
    std::env::current_exe().unwrap().into_os_string()
}

/// Runs this executable through a script, which gets the node's command line as `"$@"`.
fn prefix(script: &str) -> Exec {
    through_shell(script, Path::new("sh"))
}

#[remote]
fn variable_names() -> Vec<OsString> {
    std::env::vars_os().map(|(name, _)| name).collect()
}

#[remote]
fn std_args() -> Vec<OsString> {
    std::env::args_os().skip(1).collect()
}

#[cfg(unix)] // Needs Unix programs.
#[peer_test]
async fn a_node_boots_behind_env_i() -> peer::Result {
    for connection in CONNECTIONS {
        let exec = ("env", ["-i".into(), this_executable()]);
        let peer = ct_peer!({ exec: exec, connection: connection, args: ["a b"] }).await?;
        assert_is_node_of_this_build(&peer).await?;
        assert_eq!(peer.call(variable_names, ()).await?, Vec::<OsString>::new());
        assert_eq!(peer.call(own_args, ()).await?, ["a b"]);
        peer.stop().await?;
    }
    Ok(())
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
async fn behind_a_shell() -> peer::Result {
    // The second shell stays between origin and node, as ssh and docker do.
    for script in [r#"exec "$@""#, r#""$@"; exit $?"#] {
        for connection in CONNECTIONS {
            let peer = ct_peer!({ exec: prefix(script), connection: connection }).await?;
            assert_is_node_of_this_build(&peer).await?;
            peer.stop().await?;
            assert_eq!(peer.state(), PeerState::Down(Reason::Stopped));
        }
    }
    Ok(())
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
async fn behind_a_prefix_that_changes_the_directory() -> peer::Result {
    for script in [r#"cd / && exec "$@""#, r#"cd / && exec env -i "$@""#] {
        for connection in CONNECTIONS {
            let peer = ct_peer!({ exec: prefix(script), connection: connection }).await?;
            assert_is_node_of_this_build(&peer).await?;
            assert_eq!(peer.call(working_directory, ()).await?, Path::new("/"));
        }
    }
    Ok(())
}

#[peer_test]
async fn behind_a_program_that_stays() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ exec: tool_wrapper(&["run"]), connection: connection }).await?;
        assert_is_node_of_this_build(&peer).await?;
        peer.stop().await?;
        assert_eq!(peer.state(), PeerState::Down(Reason::Stopped));
    }
    Ok(())
}

#[peer_test]
async fn a_failed_prefix_is_reported_with_its_status_and_output() {
    let exec = tool_wrapper(&["complain no route to host", "exit 255"]);
    let error = ct_peer!({ exec: exec }).await.unwrap_err();

    let reason = Reason::Exited(255);
    assert_eq!(error.down_reason(), Some(&reason));
    says(
        &error,
        &[&reason.to_string(), "| no route to host", "@nohost"],
    );
}

#[peer_test]
fn a_test_executable_behind_a_prefix_does_not_run_its_tests() {
    let ran = run(&mut under_libtest!("nodes_with_arguments_of_libtest")).passed();
    let output = ran.text();
    assert_eq!(output.matches("running").count(), 1, "{output}");
    assert!(
        !output.contains(": test"),
        "a node has listed tests: {output}"
    );
}

fn quote_for_shell(word: &OsString) -> String {
    format!("'{}'", word.to_str().unwrap().replace('\'', r"'\''"))
}

/// Joins the arguments after `-c` into one shell command, as ssh needs it.
fn join_into_script(args: Vec<OsString>) -> Vec<OsString> {
    let (flag, words) = args.split_first().unwrap();
    assert_eq!(flag, "-c");
    assert_eq!(words[0], this_executable());
    let marker = words[1].to_str().unwrap();
    assert!(marker.starts_with("--peer-node="), "{words:?}");

    let quoted: Vec<String> = words.iter().map(quote_for_shell).collect();
    vec!["-c".into(), format!("exec {}", quoted.join(" ")).into()]
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
async fn post_process_args_quotes_for_a_shell() -> peer::Result {
    let args = [
        "",
        "plain",
        "a b",
        "it's",
        "\"",
        "line\nbreak",
        "$HOME",
        "*",
        "\\",
        "--peer-node",
        "; exit 3",
    ];
    for connection in CONNECTIONS {
        let peer = ct_peer!({
            connection: connection,
            exec: ("sh", ["-c".into(), this_executable()]),
            args: args,
            post_process_args: join_into_script,
        })
        .await?;

        assert_is_node_of_this_build(&peer).await?;
        assert_eq!(peer.call(std_args, ()).await?, args);
        assert_eq!(peer.call(own_args, ()).await?, args);
        assert_eq!(peer.command_line().len(), 3, "{:?}", peer.command_line());
        peer.stop().await?;
    }
    Ok(())
}

/// Skips the test where the origin cannot see whether a node has read its standard input.
#[cfg(unix)]
fn skip_on_portable_back_end() {
    if !cfg!(target_os = "linux") || option_env!("PEER_BUILD_PORTABLE").is_some() {
        peer::skip("this needs the back end for Linux");
    }
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test(leaks = "report")]
async fn a_wrapper_that_takes_away_standard_input_is_named() {
    skip_on_portable_back_end();
    for script in [r#"exec "$@" </dev/null"#, r#""$@" & wait"#, r#""$@" &"#] {
        for connection in CONNECTIONS {
            let start = ct_peer!({ exec: prefix(script), connection: connection });
            let error = support::refused(start).await.to_string();
            says(&error, &["the node has not read its settings"]);
            assert!(!error.contains("enter()"), "{error}");
        }
    }
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
async fn a_wrapper_that_fails_by_itself_is_named() {
    skip_on_portable_back_end();
    let start = ct_peer!({ exec: prefix("exit 1"), connection: Connection::Tcp(0) });
    let error = support::refused(start).await.to_string();
    says(&error, &["the wrapper in `exec` did not start it"]);
}

#[cfg(unix)] // Needs a POSIX shell.
#[peer_test]
async fn a_wrapper_that_reads_standard_input_is_not_blamed() {
    skip_on_portable_back_end();
    // To the origin, this looks like an executable that reads its settings and never calls `enter`.
    let start = ct_peer!({ exec: prefix("cat >/dev/null"), connection: Connection::Tcp(0) });
    let error = support::refused(start).await.to_string();
    says(&error, &["did not call `peer_node::enter()`"]);
    assert!(!error.contains("standard input"), "{error}");
}

/// `nohup` replaces standard input only if that is a terminal.
#[cfg(unix)] // Needs Unix programs.
#[peer_test]
async fn a_node_boots_behind_nohup() -> peer::Result {
    for connection in CONNECTIONS {
        let exec = ("nohup", [this_executable()]);
        let peer = ct_peer!({ exec: exec, connection: connection }).await?;
        assert_is_node_of_this_build(&peer).await?;
    }
    Ok(())
}
