//! Symbolic links and special files in the option `files`.

use std::fs;
use std::os::unix::fs::symlink;

use super::*;

#[peer_test(strict)]
async fn links_lead_into_the_copy_here_and_behind_a_relay() -> peer::Result {
    let (data, other) = (priv_dir()?.join("data"), priv_dir()?.join("other"));
    for directory in [&data.join("v1"), &other] {
        fs::create_dir_all(directory)?;
        fs::write(directory.join("rows"), "old")?;
    }
    let links = [
        ("current", "v1", "v1"),
        ("chain", "current", "current"),
        ("absolute", &format!("{}/v1", data.display()), "v1"),
        ("beside", "../other", "../other"),
        ("dangling", "v2/rows", "v2/rows"),
        ("itself", "itself", "itself"),
        ("here", ".", "."),
        ("v1/up", "..", ".."),
    ];
    links
        .iter()
        .try_for_each(|(link, target, _)| symlink(target, data.join(link)))?;
    symlink("v1/rows", data.join("file"))?;
    let script =
        "cd data; for link; do readlink $link; done; echo new >absolute/rows; cat chain/rows file";
    let options = shell(script, links.map(|(link, ..)| link))
        .own_dir(true)
        .files([&data, &other]);
    let relayed = Host::command(("env", [format!("XDG_CACHE_HOME={}", priv_dir()?.display())]));
    // The portable back end refuses other hosts.
    let relayed = option_env!("PEER_BUILD_PORTABLE")
        .is_none()
        .then_some(relayed);
    for host in [Host::here()].into_iter().chain(relayed) {
        let output = peer::run(options.clone().on(host)).await?;
        assert_eq!(
            output,
            links.map(|(.., copied)| copied).join("\n") + "\nnew\nold"
        );
    }
    assert_eq!(fs::read_to_string(data.join("v1/rows"))?, "old");
    Ok(())
}

#[peer_test]
#[ignore = "another test runs it"]
async fn driven_outside() -> peer::Result {
    let data = priv_dir()?.join("data");
    fs::create_dir(&data)?;
    for (link, target) in [
        ("above", ".."),
        ("dangling", "../new"),
        ("detour", "none/../.."),
        ("device", "/dev/null"),
    ] {
        symlink(target, data.join(link))?;
    }
    assert_eq!(
        peer::run(shell("ls data", []).own_dir(true).files([data])).await?,
        ""
    );
    Ok(())
}

#[test]
fn a_link_that_leaves_the_copy_is_a_warning() {
    let ran = run(driven!("driven_outside").env("PEER_STRICT", "1")).failed();
    ran.says(&[
        "without the symbolic link",
        "data/above",
        "data/dangling",
        "data/detour",
        "data/device",
    ]);
    run(&mut driven!("driven_outside")).passed();
}

#[peer_test]
async fn a_fifo_is_refused_by_name() -> peer::Result {
    peer::run(shell("mkdir data; mkfifo data/pipe", []).current_dir(priv_dir()?)).await?;
    let error = peer::run(
        shell("", [])
            .own_dir(true)
            .files([priv_dir()?.join("data")]),
    )
    .await
    .unwrap_err();
    says(&error, &["data/pipe` is neither a file nor a directory"]);
    Ok(())
}
