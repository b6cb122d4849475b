//! The image and the arguments of the user apply to a container.

use std::net::TcpStream;

use peer::prelude::*;
use support::{DEADLINE, Folder, copy_program, says, server};

use super::images::{Image, Label, docker};
use super::origin::Origin;
use super::subjects::{assert_passes, subject_on};
use super::{checks, kills};

/// An image with a volume that has `count` files. `count` is an expression of the shell.
fn image_with_volume(count: &str) -> peer::Result<Image> {
    let script = format!("mkdir data; (cd data; seq {count} | xargs touch)");
    Image::busybox(&script, &["VOLUME /data"])
}

fn volumes() -> String {
    docker(&["volume", "ls", "--quiet"])
}

fn networks() -> String {
    docker(&["network", "ls", "--format={{.Name}}"])
}

/// Docker copies the files of a volume while it creates the container. `HOSTS_FILES` sets their
/// number for the kills at random times.
#[peer_test(timetrap = "5m", weight = 4)]
async fn nothing_survives_kills_during_a_slow_creation_with_a_volume() -> peer::Result {
    let image = image_with_volume("40000")?;
    let label = Label::new();
    let existing = format!("{}\n{}", volumes(), networks());
    let only_new = |names: String| -> String {
        // Other tests create networks with this prefix.
        let is_new = |name: &&str| !existing.contains(name) && !name.starts_with("peer-net");
        names.lines().filter(is_new).collect()
    };
    let created = || label.containers() + &only_new(volumes()) + &only_new(networks());

    let origin = Origin::spawn(&image.spec().args([label.flag()]))?;
    let creation_has_begun = async || !only_new(volumes()).is_empty();
    eventually(DEADLINE, creation_has_begun).await?;
    origin.kill();
    kills::becomes_empty(created).await?;

    let image = image_with_volume("${HOSTS_FILES:-100}")?;
    kills::nothing_remains(&image.spec().args([label.flag()]), created).await
}

#[remote]
fn library_path() -> String {
    std::env::var("LD_LIBRARY_PATH").unwrap()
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
        let host = || image.offline_host();

        let node = ct_peer!({ on: host() }).await?;
        assert_eq!(node.call(library_path, ()).await?, "/opt/lib");

        let node = ct_peer!({ on: host(), env: [("LD_LIBRARY_PATH", "/mine")] }).await?;
        assert_eq!(node.call(library_path, ()).await?, "/mine");

        let program = ct_peer!({ on: host(), program: "/busybox", args: ["env"] }).await?;
        program.wait_for_line("LD_LIBRARY_PATH=/opt/lib").await?;
        Ok(())
    }

    #[peer_test]
    fn arguments_come_before_the_variables_and_the_directory_of_the_test(
        image: &Image,
    ) -> peer::Result {
        let file = priv_dir()?.join("variables");
        std::fs::write(&file, "RUST_LOG=container")?;

        for (flag, value) in [
            ("-e", "RUST_LOG=container"),
            ("--env-file", file.to_str().unwrap()),
        ] {
            let host = image.offline_spec().args([flag, value, "--workdir=/srv"]);
            let mut subject =
                subject_on(&host, "docker_options::has_the_settings_of_its_container");
            subject.current_dir("/").env("RUST_LOG", "test");
            assert_passes(subject);
        }
        Ok(())
    }

    #[peer_test]
    fn a_server_runs_without_a_usable_tmp(image: &Image) {
        for flag in ["--read-only", "--user=4711", "--tmpfs=/tmp"] {
            checks::a_server_runs(&image.offline_spec().args([flag]));
        }
    }

    /// Cargo writes no `CACHEDIR.TAG` into a directory that existed before.
    #[peer_test]
    async fn a_server_is_copied_from_an_untagged_target_directory_and_from_the_releases(
        image: &Image,
    ) -> peer::Result {
        let folder = Folder::new();
        std::fs::create_dir_all(folder.path("target/debug/.fingerprint"))?;
        std::fs::create_dir_all(folder.path("peer-releases/commit"))?;

        for name in ["target/debug/server", "peer-releases/commit/server"] {
            let path = folder.path(name);
            copy_program(&server(), &path);
            let host = image.offline_host();
            let peer = ct_peer!({ on: host, exec: path, args: ["--port", "0"] }).await?;
            assert_eq!(peer.apply::<usize, _>("server", "rows", ()).await?, 0);
        }
        Ok(())
    }

    #[peer_test]
    async fn a_container_joins_the_network_of_a_named_one(image: &Image) -> peer::Result {
        let name = peer::random_name("db");
        let first = ct_peer!({ on: image.host().args(["--name", &name]) }).await?;
        assert_eq!(first.node(), format!("{}@{name}", first.name()));

        let same_network = format!("--network=container:{name}");
        let second = ct_peer!({ on: image.host().args([same_network]) }).await?;
        assert_eq!(second.ip(), first.ip());
        Ok(())
    }

    #[peer_test]
    async fn a_program_has_a_host_name_and_an_address(image: &Image) -> peer::Result {
        let script = "/busybox nc -ll -p 7000 -e /busybox echo $PEER_IP $(/busybox hostname)";
        let program = ct_peer!({
            on: image.host(),
            program: "/busybox",
            args: ["sh", "-c", script],
            ready: Ready::Tcp(7000),
        })
        .await?;

        let answer = std::io::read_to_string(TcpStream::connect(program.addr(7000))?)?;
        let node = program.node();
        let (_, host_name) = node.split_once('@').unwrap();
        assert_eq!(answer, format!("{} {host_name}\n", program.ip()));

        let offline =
            ct_peer!({ on: image.offline_host(), program: "/busybox", ready: Ready::Tcp(7000) });
        says(
            offline.await.unwrap_err(),
            &["the peer's host has no address", "`Ready::Probe`"],
        );
        Ok(())
    }

    #[peer_test]
    async fn an_entrypoint_is_refused(image: &Image) {
        let host = image.offline_host().args(["--entrypoint=/busybox"]);
        let error = ct_peer!({ on: host }).await.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        says(error, &["remove `--entrypoint`"]);
    }
}
