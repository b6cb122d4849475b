//! The image and the arguments of the user apply to a container.

use std::path::Path;

use peer::prelude::*;
use support::*;

use crate::checks;
use crate::docker::{Image, docker, labelled};
use crate::kills::{self, Origin};
use crate::survivors::{drive, host_of_variables};

#[peer_test]
#[ignore = "run by `arguments_come_before_the_variables_and_the_directory_of_the_test`"]
async fn driven() -> peer::Result {
    let peer = ct_peer!({ on: host_of_variables()? }).await?;
    assert_eq!(
        peer.call(checks::variable, ("RUST_LOG".to_owned(),))
            .await?
            .unwrap(),
        "container"
    );
    assert_eq!(peer.call(checks::directory, ()).await?.0, Path::new("/srv"));
    Ok(())
}

/// Docker copies the files of a volume while it creates the container. `HOSTS_FILES` sets their
/// number for the kills at random times.
#[peer_test(timetrap = "5m", weight = 4)]
async fn nothing_survives_kills_during_a_slow_creation_with_a_volume() -> peer::Result {
    let with_files = |count| {
        Image::busybox(
            &format!("mkdir data; (cd data; seq {count} | xargs touch)"),
            &["VOLUME /data"],
        )
    };
    let image = with_files("40000")?;
    let others = || {
        docker(&["volume", "ls", "--quiet"])
            + "\n"
            + &docker(&["network", "ls", "--format={{.Name}}"])
    };
    let (before, (label, containers)) = (others(), labelled());
    // The example of OTP's manual makes a network for itself.
    let is_new = |name: &&str| !before.contains(name) && !name.starts_with("peer-net");
    let list = || containers() + &others().lines().filter(is_new).collect::<String>();
    // The volume appears when the creation begins.
    let origin = Origin::spawn(&image.name(), &[&label], |command| command)?;
    eventually(DEADLINE, async || {
        docker(&["volume", "ls", "--quiet"])
            .lines()
            .any(|name| is_new(&name))
    })
    .await?;
    origin.kill();
    kills::becomes_empty(list).await?;
    let image = with_files("${HOSTS_FILES:-100}")?;
    kills::nothing_remains(&image.name(), &[&label], |command| command, list).await
}

#[peer_group]
mod with_an_image {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Image> {
        Image::busybox("", &["ENV LD_LIBRARY_PATH=/opt/lib"])
    }

    #[peer_test]
    async fn the_library_path_of_the_image_stays(image: &Image) -> peer::Result {
        let name = || ("LD_LIBRARY_PATH".to_owned(),);
        let node = ct_peer!({ on: image.host() }).await?;
        assert_eq!(
            node.call(checks::variable, name()).await?.unwrap(),
            "/opt/lib"
        );
        let node = ct_peer!({ on: image.host(), env: [("LD_LIBRARY_PATH", "/mine")] }).await?;
        assert_eq!(node.call(checks::variable, name()).await?.unwrap(), "/mine");
        let program = ct_peer!({ on: image.host(), program: "/busybox", args: ["env"] }).await?;
        program.wait_for_line("LD_LIBRARY_PATH=/opt/lib").await?;
        Ok(())
    }

    #[peer_test]
    async fn arguments_come_before_the_variables_and_the_directory_of_the_test(image: &Image) {
        let file = priv_dir().unwrap().join("variables");
        std::fs::write(&file, "RUST_LOG=container").unwrap();
        for (flag, value) in [
            ("-e", "RUST_LOG=container"),
            ("--env-file", file.to_str().unwrap()),
        ] {
            let args = ["--network=none", flag, value, "--workdir=/srv"];
            let mut command = drive("docker_options::driven", &image.name(), &args);
            run(command.current_dir("/").env("RUST_LOG", "test"))
                .passed()
                .says(&[" 1 passed"]);
        }
    }

    #[peer_test]
    async fn a_server_runs_without_a_usable_tmp(image: &Image) -> peer::Result {
        for flag in ["--read-only", "--user=4711", "--tmpfs=/tmp"] {
            checks::runs_a_server(image.host().args([flag])).await?;
        }
        Ok(())
    }

    /// Cargo writes no `CACHEDIR.TAG` into a directory that existed before.
    #[peer_test]
    async fn a_server_is_copied_from_an_untagged_target_directory_and_from_the_releases(
        image: &Image,
    ) -> peer::Result {
        let folder = Folder::new();
        std::fs::create_dir_all(folder.path("target/debug/.fingerprint"))?;
        std::fs::create_dir_all(folder.path("peer-releases/commit"))?;
        for path in
            ["target/debug/server", "peer-releases/commit/server"].map(|path| folder.path(path))
        {
            copy_program(&server(), &path);
            let peer = ct_peer!({ on: image.host(), exec: path, args: ["--port", "0"] }).await?;
            assert_eq!(peer.apply::<usize, _>("server", "rows", ()).await?, 0);
        }
        Ok(())
    }

    #[peer_test]
    async fn a_container_joins_the_network_of_a_named_one(image: &Image) -> peer::Result {
        let (host, name) = (image.name().parse::<Host>()?, peer::random_name("db"));
        let first = ct_peer!({ on: host.clone().args(["--name", &name]) }).await?;
        assert!(
            first.node().ends_with(&format!("@{name}")),
            "{}",
            first.node()
        );
        let second = ct_peer!({ on: host.args([format!("--network=container:{name}")]) }).await?;
        assert_eq!(second.ip(), first.ip());
        Ok(())
    }

    #[peer_test]
    async fn a_program_has_a_host_name_and_an_address(image: &Image) -> peer::Result {
        let script = "/busybox nc -ll -p 7000 -e /busybox echo $PEER_IP $(/busybox hostname)";
        let program = ct_peer!({
            on: image.name().parse::<Host>()?,
            program: "/busybox",
            args: ["sh", "-c", script],
            ready: Ready::Tcp(7000),
        })
        .await?;
        let connected = std::net::TcpStream::connect(program.addr(7000))?;
        let expected = format!(
            "{} {}\n",
            program.ip(),
            program.node().split_once('@').unwrap().1
        );
        assert_eq!(std::io::read_to_string(connected)?, expected);
        let isolated =
            ct_peer!({ on: image.host(), program: "/busybox", ready: Ready::Tcp(7000) }).await;
        says(
            isolated.unwrap_err(),
            &["the peer's host has no address", "`Ready::Probe`"],
        );
        Ok(())
    }

    #[peer_test]
    async fn an_entrypoint_is_refused(image: &Image) {
        let error = ct_peer!({ on: image.host().args(["--entrypoint=/busybox"]) })
            .await
            .unwrap_err();
        assert!(error.is_bad_option());
        says(error, &["remove `--entrypoint`"]);
    }
}
