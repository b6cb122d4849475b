//! Nodes in containers of a real Podman. The image is empty.

use peer::prelude::*;
use support::installed::installed;
use support::*;

use crate::docker::Image;
use crate::failures::{FAILED, NO_IMAGE, fails};
use crate::kills;
use crate::survivors::drive;

/// Podman's defaults need a unified tree of control groups, and the right to raise limits.
const ARGS: [&str; 4] = [
    "--network=none",
    "--runtime=runc",
    "--ulimit=nofile=1024",
    "--ulimit=nproc=4096",
];

#[peer_group]
mod in_podman {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Image> {
        installed("podman", "podman");
        installed("runc", "runc");
        Image::empty_in("podman")
    }

    #[peer_test]
    async fn all_works(image: &Image) {
        run(&mut drive(
            "checks::driven::all_works",
            &image.name(),
            &ARGS,
        ))
        .passed();
    }

    #[peer_test]
    async fn a_missing_image_has_its_hint() {
        fails(
            "podman:localhost:1/none-such",
            &ARGS,
            &[FAILED, NO_IMAGE],
            |command| command,
        );
    }

    #[peer_test(timetrap = "5m")]
    async fn origins_are_killed_while_they_start_a_container(image: &Image) -> peer::Result {
        let label = format!("label={}", peer::random_name("case"));
        let flag = format!("--{label}");
        let list = || {
            run(command("podman").args(["ps", "--all", "--quiet", "--filter", &label]))
                .passed()
                .stdout
        };
        kills::nothing_remains(
            &image.name(),
            &[&ARGS[..], &[&flag]].concat(),
            |command| command,
            list,
        )
        .await
    }

    #[peer_test(timetrap = "3m")]
    async fn a_container_with_the_same_labels_stays(image: &Image) -> peer::Result {
        let podman = |args: &[&str]| {
            let ran = run(command("podman").args(args)).passed();
            ran.stdout.trim().to_owned()
        };
        let name = peer::random_name("own");
        let args = [&ARGS[..], &["--rm=false", "--name", &name]].concat();
        let origin = kills::Origin::spawn(&image.name(), &args, |command| command)?.started();

        let format = r#"--format=label=peer.host={{index .Config.Labels "peer.host"}}"#;
        let label = podman(&["inspect", format, &name]);
        let (flag, copy) = (format!("--{label}"), format!("{name}-copy"));
        let tag = image.name().replace("podman:", "");
        podman(&["create", &flag, "--name", &copy, &tag, "/none"]);

        origin.kill();
        let left = podman(&["ps", "--all", "--filter", &label, "--format={{.Names}}"]);
        assert_eq!(left, copy);
        podman(&["rm", &copy]);
        Ok(())
    }

    #[end_per_group]
    async fn no_container_is_left(image: &Image) -> peer::Result {
        let containers = async || {
            let mut command = command("podman");
            let listed = command
                .args(["ps", "--all", "--external"])
                .output()
                .unwrap();
            assert!(listed.status.success(), "{listed:?}");
            let listed = String::from_utf8(listed.stdout).unwrap();
            if listed.contains(image.name().trim_start_matches("podman:")) {
                Err(listed)
            } else {
                Ok(())
            }
        };
        Ok(peer::eventually(DEADLINE, containers).await?)
    }
}
