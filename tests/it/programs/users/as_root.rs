//! Peers that root starts as another user. These tests run a second time with the capabilities of a
//! default container.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::programs::{output_of, patient, strict_sh, succeeds};
use support::*;

use super::temp_dir;

/// Ids that have no entry in the user database.
const USER: u32 = 4711;
const OTHER_USER: u32 = 4712;

#[peer_test]
async fn a_peer_has_the_ids_of_its_user_and_no_capabilities() -> peer::Result {
    needs::root("change the user");
    // The last command counts the empty sets of capabilities.
    let script =
        "id; echo $HOME $USER > /dev/stderr; grep -c '^Cap[IPEA].*\t0*$' /proc/self/status";
    let expected = output_of(strict_sh("id daemon; echo ~daemon daemon; echo 4")).await?;
    assert_eq!(output_of(strict_sh(script).user("daemon")).await?, expected);

    let by_number = output_of(strict_sh("id").user(USER)).await?;
    assert_eq!(by_number, "uid=4711 gid=4711 groups=4711");

    let from_command = output_of(Command::new("id").uid(USER).gid(4712)).await?;
    assert_eq!(from_command, "uid=4711 gid=4712 groups=4712");

    let setpriv = StartOptions::new().program((installed("setpriv", "util-linux"), ["--dump"]));
    let privileges = output_of(setpriv.user("daemon")).await?;
    says(privileges, &["Parent death signal: KILL"]);
    Ok(())
}

#[remote]
fn own_directory() -> PathBuf {
    priv_dir().unwrap()
}

#[peer_test]
async fn a_node_owns_its_directories() -> peer::Result {
    needs::root("change the user");
    let long_name = peer::random_name(&*"long".repeat(20));
    let node = ct_peer!({ user: USER, own_tmp: true, name: long_name }).await?;

    let tmp = node.call(temp_dir, ()).await?;
    assert_eq!(tmp.metadata()?.uid(), USER);

    let own = node.call(own_directory, ()).await?;
    assert_eq!(own.metadata()?.uid(), USER);
    assert_eq!(own, node.priv_dir()?);
    UnixListener::bind(own.join("a-socket-of-20-bytes"))?;
    Ok(())
}

#[peer_test]
async fn a_later_peer_of_the_same_name_owns_the_files() -> peer::Result {
    needs::root("change the user");
    let name = peer::random_name("db");
    let step = |script| strict_sh(script).name(&name).own_dir(true);

    output_of(step("echo 1 > rows")).await?;
    output_of(step("echo 2 >> $PWD/rows").user(USER)).await?;
    let rows = output_of(step("echo 3 >> $PWD/rows; cat rows").user(OTHER_USER)).await?;
    assert_eq!(rows, "1\n2\n3");
    Ok(())
}

#[peer_test]
async fn the_directory_of_a_running_peer_does_not_move() -> peer::Result {
    needs::root("change the user");
    let options = strict_sh("read line")
        .input(Input::Fed)
        .name(peer::random_name("db"))
        .own_dir(true);
    let running = ct_peer!(options.clone()).await?;
    let directory = running.priv_dir()?;

    let error = refused(peer::start_link(options.user(USER))).await;
    says(error, &["has this name already"]);
    assert_eq!(running.priv_dir()?, directory);
    Ok(())
}

async fn store_a_row(server: &Peer) -> peer::Result {
    server.input("1\n")?;
    server.wait_for_line("stored").await?;
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn a_user_reaches_each_crash_state_by_the_original_path() -> peer::Result {
    needs::root("change the user");
    let name = peer::random_name("db");
    let step = |script| strict_sh(script).name(&name).own_dir(true).user(USER);
    let directory = output_of(step("pwd")).await?;

    let script = r#"cd "$0"; echo ready
        while read row; do echo $row >> rows; sync rows; echo stored; done"#;
    let options = step(script)
        .arg(directory)
        .disk(true)
        .input(Input::Fed)
        .ready(Ready::Line("ready"));
    let server = ct_peer!(options).await?;

    let workload = async |acks: Acks<()>| -> peer::Result {
        store_a_row(&server).await?;
        acks.record(());
        Ok(())
    };
    let check = async |state: CrashState<()>| store_a_row(&state.start().await?).await;
    let exploration = Exploration::new(&server)
        .budget(DEADLINE)
        .check_timeout(DEADLINE);
    let explored = exploration.run(workload, check).await?;
    assert!(explored.checked() > 1);
    Ok(())
}

#[peer_test]
async fn root_follows_no_link_of_the_user() -> peer::Result {
    needs::root("change the user");
    let outside = priv_dir()?.join("outside");
    let outside_file = outside.join("file");
    fs::create_dir(&outside)?;
    fs::write(&outside_file, "")?;

    let name = peer::random_name("db");
    let step = |script| {
        strict_sh(script)
            .name(&name)
            .own_dir(true)
            .user(USER)
            .arg(&outside)
    };
    let own = output_of(step(r#"ln -s "$0" "$0/file" .; pwd"#)).await?;
    // This fails if the two directories are on different file systems.
    let _ = fs::hard_link(&outside_file, Path::new(&own).join("hard"));

    // Each start gives the files of the directory to the user.
    output_of(step(":")).await?;
    assert_eq!(outside.metadata()?.uid(), 0);
    assert_eq!(outside_file.metadata()?.uid(), 0);

    let copies_onto_link = step(":").files([&outside]);
    let copies_from_link = strict_sh(":").own_dir(true).files([&own]);
    for options in [copies_onto_link, copies_from_link] {
        let error = refused(peer::start_link(options)).await;
        says(error, &["is a link of a peer's `user`"]);
    }
    Ok(())
}

#[peer_test]
async fn an_executable_runs_below_a_closed_directory_but_a_script_does_not() -> peer::Result {
    needs::root("change the user");
    let id = priv_dir()?.join("id");
    fs::copy(installed("id", "coreutils"), &id)?;
    let ids = output_of(StartOptions::new().program(id).user(USER)).await?;
    says(ids, &["uid=4711"]);

    let script = priv_dir()?.join("script");
    fs::write(&script, "#!/bin/sh\n")?;
    fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    let error = refused(ct_peer!({ program: script, user: USER })).await;
    says(error, &["`user` cannot enter `/"]);
    Ok(())
}

#[peer_test]
async fn a_clock_works_or_names_the_missing_capability() -> peer::Result {
    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    needs::root("change the user");
    if !cfg!(target_arch = "x86_64") {
        skip_unavailable("clocks need x86-64");
    }
    let options = strict_sh("read line; date +%s")
        .user(USER)
        .clock(true)
        .input(Input::Fed);
    let date = match ct_peer!(options).await {
        Ok(date) => date,
        Err(error) => {
            says(error, &["`user:", "`clock`", "CAP_SYS_PTRACE"]);
            return Ok(());
        }
    };

    let tomorrow = UNIX_EPOCH.elapsed()? + DAY;
    date.clock().advance(DAY).await?;
    date.input("\n")?;
    gone(&date).await;
    let seconds: u64 = last_words(&date).await.parse()?;
    assert!(seconds >= tomorrow.as_secs());
    Ok(())
}

/// Options for a program of PostgreSQL, which runs as the user `postgres`.
fn as_postgres(program: &str) -> StartOptions {
    let options = StartOptions::new().program(installed(program, "postgresql"));
    patient(options.user("postgres").own_dir(true))
}

#[peer_test(strict, timetrap = "5m")]
async fn postgres_survives_its_faults() -> peer::Result {
    needs::root("change the user");
    let initdb = as_postgres("initdb").name(peer::random_name("data")).args([
        "-N",
        "-A",
        "trust",
        "--locale=C",
        ".",
    ]);
    let initdb = ct_peer!(initdb).await?;
    succeeds(&initdb).await;
    let data = initdb.priv_dir()?;

    // The client logs in with the name of its user.
    let port = free_port()?.to_string();
    let psql_args = |sql| ["-h", "127.0.0.1", "-p", &port, "-qAtc", sql];
    let ask = |sql| output_of(as_postgres("psql").args(psql_args(sql)));

    let probe = (installed("psql", "postgresql"), psql_args("SELECT"));
    let options = as_postgres("postgres")
        .args(["--dynamic-shared-memory-type=sysv", "-k", "", "-p", &port])
        .arg("-D")
        .arg(data.file_name().unwrap())
        .files([data])
        .disk(true)
        .own_tmp(true)
        .ready(Ready::Probe(probe));
    let server = ct_peer!(options).await?;
    ask("CREATE TABLE orders AS SELECT 42").await?;

    server.pause().await?;
    server.resume().await?;
    server.power_off().await?;
    server.restart().await?;
    server.kill().await?;
    server.restart().await?;
    assert_eq!(ask("TABLE orders").await?, "42");
    Ok(())
}
