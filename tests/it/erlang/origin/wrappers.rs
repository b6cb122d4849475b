//! Nodes behind a shell or `run_erl`, with `post_process_args`.

use std::ffi::{OsStr, OsString};
use std::sync::{Arc, Mutex};

use peer::erlang::Erlang;
use peer::prelude::*;
use support::installed::installed;
use support::nodes::own_args;
use support::{Folder, refused, says};

use super::{CONNECTIONS, options, options_with};

const ARGS: [&str; 3] = ["a b", "it's", "$HOME; *"];

fn quote_and_join(words: &[OsString]) -> OsString {
    let quote = |word: &OsString| format!("'{}'", word.to_str().unwrap().replace('\'', r"'\''"));
    let quoted: Vec<String> = words.iter().map(quote).collect();
    quoted.join(" ").into()
}

/// Makes one script of the words after `-c`.
fn into_script(args: Vec<OsString>) -> Vec<OsString> {
    vec!["-c".into(), quote_and_join(&args[1..])]
}

#[peer_test(weight = 3)]
async fn post_process_args_has_the_last_word() -> peer::Result {
    installed("bash", "bash");
    for connection in CONNECTIONS {
        let results = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&results);
        let post_process = move |args| {
            let result = into_script(args);
            recorded.lock().unwrap().push(result.clone());
            result
        };
        let behind_bash = options(connection)
            .erlang(Erlang::new().distributed())
            .exec(("bash", ["-c", "erl"]))
            .args(ARGS)
            .post_process_args(post_process);

        let node = peer::start_link(behind_bash).await?;
        assert_eq!(*results.lock().unwrap(), [&node.command_line()[1..]]);

        // The restarted node must find the origin at a new port or pid.
        node.restart().await?;
        let name: String = node.eval("node()").await?;
        assert_eq!(name, format!("{}@localhost", node.name()));
        let arguments: Vec<String> = node.eval("init:get_plain_arguments()").await?;
        assert_eq!(arguments, ARGS);
        node.stop().await?;
    }
    Ok(())
}

#[peer_test]
async fn post_process_args_quotes_a_rust_node_with_each_connection() -> peer::Result {
    installed("bash", "bash");
    let executable = std::env::current_exe()?.into_os_string();
    for connection in CONNECTIONS {
        let node = ct_peer!({
            exec: ("bash", [OsStr::new("-c"), &executable]),
            connection: connection,
            args: ARGS,
            post_process_args: into_script,
        })
        .await?;
        assert_eq!(node.call(own_args, ()).await?, ARGS);
        assert_eq!(node.command_line().len(), 3, "{:?}", node.command_line());
    }
    Ok(())
}

#[peer_test]
async fn a_plain_join_works_with_a_space_in_a_path_of_the_library() -> peer::Result {
    let join = |args: Vec<OsString>| vec!["-c".into(), args[1..].join(OsStr::new(" "))];
    // A distributed node gets this variable through a flag that the library adds.
    let behind_shell = options(Connection::Distribution)
        .env([("HOME", "/my home")])
        .exec(("sh", ["-c", "erl"]))
        .post_process_args(join);

    let node = peer::start_link(behind_shell).await?;
    let home: String = node.eval(r#"os:getenv("HOME")"#).await?;
    assert_eq!(home, "/my home");
    Ok(())
}

#[peer_test]
async fn post_process_args_runs_in_the_scope_of_its_test() -> peer::Result {
    let add_directory = |mut args: Vec<OsString>| {
        args.extend(["-extra".into(), peer::priv_dir().unwrap().into()]);
        args
    };
    let node = options_with(Erlang::new()).post_process_args(add_directory);

    let node = peer::start_link(node).await?;
    let arguments: Vec<String> = node.eval("init:get_plain_arguments()").await?;
    assert_eq!(arguments, [peer::priv_dir()?.to_str().unwrap()]);
    Ok(())
}

#[peer_test(allow = ["panic"])]
async fn a_mistake_in_post_process_args_fails_the_start() {
    let start = |function: fn(Vec<OsString>) -> Vec<OsString>| {
        let node = options(Connection::Distribution).post_process_args(function);
        refused(peer::start_link(node))
    };

    let error = start(|_| panic!("no quotes left")).await;
    assert!(error.is_bad_option(), "{error}");
    says(error, &["`post_process_args`", "no quotes left"]);

    let error = start(|_| vec!["a\0b".into()]).await;
    says(error, &["`post_process_args`", "NUL"]);

    let error = start(|args| [args, vec!["-setcookie".into(), "other".into()]].concat()).await;
    says(error, &["`-setcookie` would replace"]);
}

/// Runs `executable` below `run_erl`, which gives it a new terminal. Its pipes and logs are in
/// `folder`.
fn below_run_erl(options: StartOptions, executable: &OsStr, folder: &Folder) -> StartOptions {
    let folder = folder.path("").into_os_string();
    options
        .exec((installed("run_erl", "erlang-base"), [executable]))
        .post_process_args(move |args| vec![folder.clone(), folder.clone(), quote_and_join(&args)])
}

/// Long enough for a wrapper to start its node.
const BOOT_LIMIT: WaitBoot = WaitBoot::For(Duration::from_secs(2));

#[peer_test(leaks = "report")]
async fn an_erlang_node_without_standard_input_needs_tcp() -> peer::Result {
    const ADVICE: &str = "`connection: Connection::Tcp(0)`";
    let folder = Folder::new();
    let without_input = ("sh", ["-c", r#"exec erl "$@" </dev/null"#, "sh"]);

    let over_stdio = || options(Connection::StandardIo);
    for node in [
        over_stdio().exec(without_input),
        below_run_erl(over_stdio(), "erl".as_ref(), &folder).wait_boot(BOOT_LIMIT),
    ] {
        says(refused(peer::start_link(node)).await, &[ADVICE]);
    }

    let over_tcp = || options(Connection::Tcp(0));
    for node in [
        over_tcp().exec(without_input),
        below_run_erl(over_tcp(), "erl".as_ref(), &folder),
    ] {
        let node = peer::start_link(node).await?;
        assert_eq!(node.eval::<u8>("1 + 1").await?, 2);
        // After a stop, `run_erl` would exit with status 1.
        node.kill().await?;
    }
    Ok(())
}

#[peer_test(leaks = "report")]
async fn run_erl_keeps_the_settings_from_a_rust_node() {
    let folder = Folder::new();
    let attached = StartOptions::new()
        .connection(Connection::Tcp(0))
        .detached(false)
        .wait_boot(BOOT_LIMIT);
    let node = below_run_erl(attached, support::server().as_os_str(), &folder);

    let error = refused(peer::start_link(node)).await.to_string();
    says(&error, &["standard input"]);
    // The portable back end cannot tell the two causes apart, and names both.
    let is_portable = !cfg!(target_os = "linux") || option_env!("PEER_BUILD_PORTABLE").is_some();
    assert_eq!(error.contains("enter()"), is_portable, "{error}");
}
