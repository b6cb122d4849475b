//! The options `user` and `own_tmp`.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use rustix::process::geteuid;
use support::installed::installed;
use support::*;

use super::patient;

pub(crate) fn needs_root() {
    if !geteuid().is_root() {
        peer::skip("only root can change the user");
    }
}

pub(crate) fn shell(script: &str) -> StartOptions {
    patient(StartOptions::new().program(("sh", ["-ec", script])))
}

pub(crate) async fn output(options: impl Into<StartOptions>) -> peer::Result<String> {
    let tool = ct_peer!(options.into()).await?;
    assert_eq!(
        gone(&tool).await,
        Reason::Exited(0),
        "{}",
        last_words(&tool).await
    );
    Ok(last_words(&tool).await)
}

/// Returns a command that runs tests of this executable. As root, it has the capabilities of a
/// default Docker container.
pub(crate) fn as_in_docker() -> Command {
    let capabilities = "--bounding-set=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+sys_chroot";
    let mut tests = command(installed("setpriv", "util-linux"));
    tests
        .args(geteuid().is_root().then_some(capabilities))
        .arg(std::env::current_exe().unwrap());
    without_harness(&mut tests).env("PEER_STRICT", "1");
    tests
}

#[remote]
fn directories() -> (PathBuf, PathBuf) {
    (peer::priv_dir().unwrap(), std::env::temp_dir())
}

#[peer_test(nodes = 2, own_tmp, user = geteuid().as_raw())]
async fn each_peer_keeps_its_own_tmp_across_restarts(nodes: Nodes) -> peer::Result {
    let tmp = nodes[0].call(directories, ()).await?.1;
    assert_ne!(tmp, nodes[1].call(directories, ()).await?.1);
    std::os::unix::net::UnixListener::bind(tmp.join("socket"))?;
    nodes[0].restart_with(StartOptions::new()).await?;
    assert!(
        nodes[0]
            .call(directories, ())
            .await?
            .1
            .join("socket")
            .exists()
    );
    says(
        nodes[0]
            .restart_with(StartOptions::new().user(4711))
            .await
            .unwrap_err(),
        &["`user:", "cannot change"],
    );
    Ok(())
}

#[peer_test]
async fn what_cannot_work_is_refused_by_name() {
    let mut cases = vec![
        (shell(":").user("no such name"), "no such user"),
        (shell(":").user(u32::MAX), "reserves this number"),
        (
            shell(":").own_tmp(true).env_var("TMPDIR", "/tmp"),
            "also sets `TMPDIR`",
        ),
    ];
    cases.extend((!geteuid().is_root()).then(|| (shell(":").user(0), "only root")));
    for (options, said) in cases {
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(error, &[said]);
    }
}

#[peer_test]
async fn a_peer_in_a_network_has_its_user() -> peer::Result {
    needs_root();
    let net = match peer::Net::create().await {
        Err(error) if error.is_not_available() => peer::skip(error.to_string()),
        net => net?,
    };
    let options = shell("echo $(id -un) $(ls /sys/class/net | grep eth)")
        .user("daemon")
        .network(net.reserve()?);
    match ct_peer!(options).await {
        Ok(tool) => assert_eq!(
            (gone(&tool).await, &*last_words(&tool).await),
            (Reason::Exited(0), "daemon eth0")
        ),
        Err(error) => says(error, &["`user:", "`network`", "CAP_SYS_ADMIN"]),
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
fn the_capabilities_of_a_default_container_are_enough() {
    needs_root();
    run(as_in_docker().arg("users::as_root::")).passed();
}

mod as_root {
    use super::*;

    #[peer_test]
    async fn a_peer_has_the_ids_of_its_user_and_no_capabilities() -> peer::Result {
        needs_root();
        let expected = output(shell("id daemon; echo ~daemon daemon; echo 4")).await?;
        let script =
            "id; echo $HOME $USER > /dev/stderr; grep -c '^Cap[IPEA].*\t0*$' /proc/self/status";
        assert_eq!(output(shell(script).user("daemon")).await?, expected);
        assert_eq!(
            output(shell("id").user(4711)).await?,
            "uid=4711 gid=4711 groups=4711"
        );
        assert_eq!(
            output(Command::new("id").uid(4711).gid(4712)).await?,
            "uid=4711 gid=4712 groups=4712"
        );
        let setpriv = StartOptions::new().program((installed("setpriv", "util-linux"), ["--dump"]));
        says(
            output(setpriv.user("daemon")).await?,
            &["Parent death signal: KILL"],
        );
        Ok(())
    }

    #[peer_test]
    async fn a_node_owns_its_directories() -> peer::Result {
        needs_root();
        let node =
            ct_peer!({ user: 4711, own_tmp: true, name: peer::random_name(&*"long".repeat(20)) })
                .await?;
        let (own, tmp) = node.call(directories, ()).await?;
        assert_eq!((own.metadata()?.uid(), tmp.metadata()?.uid()), (4711, 4711));
        assert_eq!(own, node.priv_dir()?);
        std::os::unix::net::UnixListener::bind(own.join("a-socket-of-20-bytes"))?;
        Ok(())
    }

    #[peer_test]
    async fn a_later_peer_of_the_same_name_owns_the_files() -> peer::Result {
        needs_root();
        let name = peer::random_name("db");
        let step = |script| shell(script).name(&name).own_dir(true);
        output(step("echo 1 > rows")).await?;
        output(step("echo 2 >> $PWD/rows").user(4711)).await?;
        assert_eq!(
            output(step("echo 3 >> $PWD/rows; cat rows").user(4712)).await?,
            "1\n2\n3"
        );
        Ok(())
    }

    #[peer_test]
    async fn the_directory_of_a_running_peer_does_not_move() -> peer::Result {
        needs_root();
        let options = shell("read line")
            .input(Input::Fed)
            .name(peer::random_name("db"))
            .own_dir(true);
        let running = ct_peer!(options.clone()).await?;
        let directory = running.priv_dir()?;
        says(
            refused(peer::start_link(options.user(4711))).await,
            &["has this name already"],
        );
        assert_eq!(running.priv_dir()?, directory);
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    async fn a_user_reaches_each_crash_state_by_the_original_path() -> peer::Result {
        needs_root();
        let name = peer::random_name("db");
        let step = |script| shell(script).name(&name).own_dir(true).user(4711);
        let directory = output(step("pwd")).await?;
        let server = step(
            r#"cd "$0"; echo ready; while read row; do echo $row >> rows; sync rows; echo stored; done"#,
        );
        let server = ct_peer!(
            server
                .arg(directory)
                .disk(true)
                .input(Input::Fed)
                .ready(Ready::Line("ready"))
        )
        .await?;
        let store = async |server: &Peer| -> peer::Result {
            server.input("1\n")?;
            server.wait_for_line("stored").await?;
            Ok(())
        };
        let check = async |state: CrashState<()>| store(&state.start().await?).await;
        let exploration = Exploration::new(&server)
            .budget(DEADLINE)
            .check_timeout(DEADLINE);
        let workload = async |acks: Acks<()>| store(&server).await.map(|()| acks.record(()));
        assert!(exploration.run(workload, check).await?.checked() > 1);
        Ok(())
    }

    #[peer_test]
    async fn root_follows_no_link_of_the_user() -> peer::Result {
        needs_root();
        let (name, outside) = (peer::random_name("db"), priv_dir()?.join("outside"));
        fs::create_dir(&outside)?;
        fs::write(outside.join("file"), "")?;
        let step = |script| {
            shell(script)
                .name(&name)
                .own_dir(true)
                .user(4711)
                .arg(&outside)
        };
        let own = output(step(r#"ln -s "$0" "$0/file" .; pwd"#)).await?;
        fs::hard_link(outside.join("file"), Path::new(&own).join("hard")).ok();
        output(step(":")).await?;
        assert_eq!(
            (
                outside.metadata()?.uid(),
                outside.join("file").metadata()?.uid()
            ),
            (0, 0)
        );
        for copies in [
            step(":").files([&outside]),
            shell(":").own_dir(true).files([&own]),
        ] {
            says(
                refused(peer::start_link(copies)).await,
                &["is a link of a peer's `user`"],
            );
        }
        Ok(())
    }

    #[peer_test]
    async fn an_executable_runs_below_a_closed_directory_but_a_script_does_not() -> peer::Result {
        needs_root();
        let (id, script) = (priv_dir()?.join("id"), priv_dir()?.join("script"));
        fs::copy(installed("id", "coreutils"), &id)?;
        says(
            output(StartOptions::new().program(id).user(4711)).await?,
            &["uid=4711"],
        );
        fs::write(&script, "#!/bin/sh\n")?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;
        says(
            refused(ct_peer!({ program: script, user: 4711 })).await,
            &["`user` cannot enter `/"],
        );
        Ok(())
    }

    #[peer_test]
    async fn a_clock_works_or_names_the_missing_capability() -> peer::Result {
        needs_root();
        if !cfg!(target_arch = "x86_64") {
            skip("clocks need x86-64");
        }
        match ct_peer!(
            shell("read line; date +%s")
                .user(4711)
                .clock(true)
                .input(Input::Fed)
        )
        .await
        {
            Ok(date) => {
                let (now, day) = (
                    std::time::UNIX_EPOCH.elapsed()?,
                    std::time::Duration::from_secs(86_400),
                );
                date.clock().advance(day).await?;
                date.input("\n")?;
                gone(&date).await;
                assert!(last_words(&date).await.parse::<u64>()? >= (now + day).as_secs());
            }
            Err(error) => says(error, &["`user:", "`clock`", "CAP_SYS_PTRACE"]),
        }
        Ok(())
    }

    #[peer_test(strict, timetrap = "5m")]
    async fn postgres_survives_its_faults() -> peer::Result {
        needs_root();
        let of = |program| {
            patient(
                StartOptions::new()
                    .program(installed(program, "postgresql"))
                    .user("postgres")
                    .own_dir(true),
            )
        };
        let init = ct_peer!(of("initdb").name(peer::random_name("data")).args([
            "-N",
            "-A",
            "trust",
            "--locale=C",
            "."
        ]))
        .await?;
        assert_eq!(
            gone(&init).await,
            Reason::Exited(0),
            "{}",
            last_words(&init).await
        );
        let (data, port) = (init.priv_dir()?, free_port()?.to_string());
        // The client logs in with the name of its user.
        let psql = |sql: &'static str| {
            (
                installed("psql", "postgresql"),
                ["-h", "127.0.0.1", "-p", &port, "-qAtc", sql].map(str::to_owned),
            )
        };
        let server = of("postgres")
            .args([
                "--dynamic-shared-memory-type=sysv",
                "-k",
                "",
                "-p",
                &port,
                "-D",
            ])
            .arg(data.file_name().unwrap())
            .files([data]);
        let server = ct_peer!(
            server
                .disk(true)
                .own_tmp(true)
                .ready(Ready::Probe(psql("SELECT")))
        )
        .await?;
        let ask = |sql| output(of("psql").args(psql(sql).1));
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
}
