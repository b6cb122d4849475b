//! Nodes in containers of a real Podman. The image is empty.

use peer::prelude::*;
use support::hosts::HostSpec;
use support::installed::installed;
use support::{DEADLINE, command, run};

use super::failures::{NO_IMAGE_HINT, assert_failure, unavailable_image};
use super::images::{Image, Label};
use super::origin::Origin;
use super::{checks, kills};

/// Podman's defaults need a unified tree of control groups, and the right to raise limits.
const ARGS: [&str; 4] = [
    "--network=none",
    "--runtime=runc",
    "--ulimit=nofile=1024",
    "--ulimit=nproc=4096",
];

/// Runs a command of Podman that must succeed, and returns its output.
#[track_caller]
fn podman(args: &[&str]) -> String {
    let ran = run(command("podman").args(args)).passed();
    ran.stdout.trim().to_owned()
}

/// The names of the containers that match a filter, in any state.
fn containers(filter: &str) -> String {
    podman(&["ps", "--all", "--filter", filter, "--format={{.Names}}"])
}

#[peer_group]
mod in_podman {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Image> {
        installed("runc", "runc");
        Image::empty_in_podman()
    }

    #[peer_test]
    #[ignore = "slow: needs Podman"]
    fn all_works(image: &Image) {
        checks::all_works(&image.spec().args(ARGS));
    }

    #[peer_test]
    #[ignore = "slow: needs Podman"]
    fn a_missing_image_has_its_hint() -> peer::Result {
        let host = HostSpec::new(format!("podman:{}", unavailable_image()?));
        assert_failure(&host.args(ARGS), &[NO_IMAGE_HINT]);
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    #[ignore = "slow: needs Podman"]
    async fn origins_are_killed_while_they_start_a_container(image: &Image) -> peer::Result {
        let label = Label::new();
        let host = image.spec().args(ARGS).args([label.flag()]);
        kills::nothing_remains(&host, || containers(&label.filter())).await
    }

    #[peer_test(timetrap = "3m")]
    #[ignore = "slow: needs Podman"]
    fn a_container_with_the_same_labels_stays(image: &Image) -> peer::Result {
        let name = peer::random_name("own");
        let host = image.spec().args(ARGS);
        let origin = Origin::start(&host.args(["--rm=false", "--name", &name]))?;

        let format = r#"--format=peer.host={{index .Config.Labels "peer.host"}}"#;
        let label = podman(&["inspect", format, &name]);
        let copy = format!("{name}-copy");
        podman(&[
            "create", "--label", &label, "--name", &copy, &image.tag, "/none",
        ]);

        origin.kill();
        assert_eq!(containers(&format!("label={label}")), copy);
        podman(&["rm", &copy]);
        Ok(())
    }

    #[end_per_group]
    async fn no_container_is_left(image: &Image) -> peer::Result {
        let are_gone = async || {
            let listed = podman(&["ps", "--all", "--external"]);
            if listed.contains(&image.tag) {
                Err(listed)
            } else {
                Ok(())
            }
        };
        Ok(peer::eventually(DEADLINE, are_gone).await?)
    }
}
