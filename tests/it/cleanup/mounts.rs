//! The removal of a test's directories spares what is mounted inside, and removes all the rest.
//!
//! Each origin runs in a mount namespace of its own.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::installed::installed;
use support::namespaces::in_pid_namespace;
use support::*;

/// The variable with the folder of the user's data.
const DATA: &str = "DATA_OF_USER";

#[remote]
fn temp_dir() -> PathBuf {
    std::env::temp_dir()
}

#[peer_test(nodes = 1, own_tmp)]
#[ignore = "run by `the_end_of_a_test_spares_a_bind_mount`"]
async fn driven_mounts(nodes: Nodes) -> peer::Result {
    let data = PathBuf::from(std::env::var(DATA)?);
    for directory in [priv_dir()?, nodes[0].call(temp_dir, ()).await?] {
        // Some of these come after the mount point, in any order of the entries.
        fs::create_dir_all(directory.join("before/inner"))?;
        fs::create_dir(directory.join("mounted"))?;
        fs::write(directory.join("after"), "")?;
        symlink(&data, directory.join("link"))?;

        let mut mount = command("mount");
        run(mount
            .arg("--bind")
            .arg(&data)
            .arg(directory.join("mounted")))
        .passed();
        println!("\ndirectory={}", directory.display());
    }
    Ok(())
}

/// Runs a test of this file with the user's `data`, below the command `wrapper`.
fn run_origin(wrapper: &[&str], test: &str, data: &Folder) -> Ran {
    let mut origin = in_pid_namespace(Path::new("env"));
    origin
        .args(wrapper)
        .arg(std::env::current_exe().unwrap())
        .args(["--ignored", "--nocapture", "--exact"])
        .arg(format!("mounts::{test}"));
    run(origin.env(DATA, data.path("")))
}

fn printed_directories(ran: &Ran) -> Vec<&Path> {
    let lines = ran.stdout.lines();
    let paths = lines.filter_map(|line| line.strip_prefix("directory="));
    paths.map(Path::new).collect()
}

#[peer_test]
async fn the_end_of_a_test_spares_a_bind_mount() -> peer::Result {
    installed("mount", "mount");
    let data = Folder::new();
    fs::write(data.path("thesis"), "")?;

    let ran = run_origin(&[], "driven_mounts", &data);
    assert!(data.path("thesis").exists(), "{}", ran.text());

    let directories = printed_directories(&ran);
    assert!(directories.len() >= 2, "{}", ran.text());
    for directory in &directories {
        let left = fs::read_dir(directory)?.map(|entry| entry.unwrap().file_name());
        assert_eq!(left.collect::<Vec<_>>(), ["mounted"]);
    }

    let mount_point = directories[0].join("mounted");
    let complaint = format!("`{}` is a mount point", mount_point.display());
    assert!(ran.text().contains(&complaint), "{}", ran.text());

    fs::remove_dir_all(directories[0])?;
    Ok(fs::remove_dir_all(directories[1].parent().unwrap())?)
}

#[peer_test]
#[ignore = "run by `the_end_of_a_test_removes_directories_without_permissions`"]
async fn driven_permissions() -> peer::Result {
    let directory = priv_dir()?;
    for mode in [0o000, 0o300, 0o400, 0o500] {
        let closed = directory.join(mode.to_string());
        fs::create_dir_all(closed.join("inner"))?;
        fs::set_permissions(&closed, Permissions::from_mode(mode))?;
        assert!(fs::remove_dir_all(closed).is_err());
    }
    println!("\ndirectory={}", directory.display());
    Ok(())
}

#[peer_test]
async fn the_end_of_a_test_removes_directories_without_permissions() {
    installed("setpriv", "util-linux");
    // Without its capabilities, root obeys permissions.
    let wrapper = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

    let ran = run_origin(&wrapper, "driven_permissions", &Folder::new()).passed();
    assert!(!printed_directories(&ran)[0].exists());
}
