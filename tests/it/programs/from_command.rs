//! Start options from a `std::process::Command`.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use super::*;

/// Asserts that the command writes the same into the file `$OUT` as a peer and by itself.
async fn does_the_same(command: &mut Command) -> peer::Result<Vec<u8>> {
    let out = peer::priv_dir()?.join("out");
    assert!(command.env("OUT", &out).status()?.success());
    let expected = std::fs::read(&out)?;
    std::fs::remove_file(&out)?;
    assert_eq!(
        gone(&peer::start_link(command).await?).await,
        Reason::Exited(0)
    );
    assert_eq!(
        std::fs::read(&out)?.escape_ascii().to_string(),
        expected.escape_ascii().to_string()
    );
    Ok(expected)
}

#[peer_test]
async fn a_peer_gets_what_the_command_gets() -> peer::Result {
    let (folder, odd) = (
        Folder::new(),
        OsStr::from_bytes(b"\xff \"\n    clear: true,\n"),
    );
    let directory = folder.path("").join(odd);
    std::fs::create_dir(&directory)?;
    let script = "#!/bin/sh\nprintf '%s|' \"$@\" \"$(pwd -P)\" \"$ODD\" \"${HOME-none}\" \
                  \"${CARGO-none}\" > \"$OUT\"";
    write_program(&directory.join("script"), script);
    let mut command = Command::new("./script");
    command
        .current_dir(&directory)
        .args([odd, "".as_ref()])
        .env("ODD", odd)
        .env_remove("HOME");
    assert!(
        does_the_same(&mut command)
            .await?
            .starts_with(odd.as_bytes())
    );
    Ok(())
}

#[peer_test]
async fn env_clear_leaves_only_what_is_set_later() -> peer::Result {
    let mut command = Command::new("sh");
    command
        .args(["-c", r#"env | grep -v ^PEER_ | sort > "$OUT""#])
        .env("LOST", "1")
        .env_clear()
        .env("KEPT", "1");
    let variables = String::from_utf8(does_the_same(&mut command).await?)?;
    assert!(
        variables.contains("KEPT=1") && !variables.contains("PATH="),
        "{variables}"
    );
    says(
        StartOptions::from(&command),
        &["env_clear: true, env: [KEPT, OUT]"],
    );
    let elsewhere = StartOptions::from(command).on(peer::Host::ssh("never-contacted.invalid"));
    says(
        refused(peer::start(elsewhere)).await,
        &["`env_clear`", "only on this machine"],
    );
    Ok(())
}

#[peer_test]
async fn a_piped_input_is_fed_and_output_reaches_the_console() -> peer::Result {
    let mut command = Command::new("sh");
    command
        .args(["-c", "echo ready; exec cat"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .process_group(0);
    let peer = ct_peer!(StartOptions::from(command).ready(Ready::Line("ready"))).await?;
    peer.input("hello\n")?;
    printed(&peer, "hello").await;
    assert_eq!(
        gone(&ct_peer!(Command::new("true")).await?).await,
        Reason::Exited(0)
    );
    Ok(())
}

#[remote]
fn own_input() -> std::path::PathBuf {
    std::fs::read_link("/proc/self/fd/0").unwrap()
}

#[peer_test]
async fn an_empty_input_is_dev_null() -> peer::Result {
    let mut command = Command::new("sh");
    command.args(["-c", "[ /dev/stdin -ef /dev/null ]"]);
    assert_eq!(gone(&ct_peer!(&command).await?).await, Reason::Exited(0));
    assert_eq!(
        gone(&ct_peer!(command.stdin(Stdio::null())).await?).await,
        Reason::Exited(0)
    );
    assert_eq!(
        gone(&ct_peer!(command.stdin(Stdio::inherit())).await?).await,
        Reason::Exited(0)
    );
    assert_eq!(
        ct_peer!().await?.call(own_input, ()).await?.as_os_str(),
        "/dev/null"
    );
    let file = peer::priv_dir()?.join("started");
    let probe = (
        "sh",
        [
            "-c",
            r#"[ /dev/stdin -ef /dev/null ] && [ -e "$0" ]"#,
            file.to_str().unwrap(),
        ],
    );
    ct_peer!(
        shell(r#": > "$1"; exec sleep 1000"#, [file.to_str().unwrap()]).ready(Ready::Probe(probe))
    )
    .await?;
    Ok(())
}

#[peer_test]
async fn what_a_peer_cannot_have_is_refused_by_name() {
    let (command, file) = (
        || Command::new("true"),
        || std::fs::File::open("/dev/null").unwrap(),
    );
    let cases: [(StartOptions, &str); 5] = [
        (command().arg0("other").into(), "`arg0`"),
        (command().stdin(file()).into(), "as `stdin`"),
        (command().stdout(file()).into(), "as `stdout`"),
        (command().stderr(file()).into(), "as `stderr`"),
        (command().arg("a\0b").into(), "a NUL byte"),
    ];
    for (options, said) in cases {
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(&error, &["the `Command` has", said]);
    }
}
