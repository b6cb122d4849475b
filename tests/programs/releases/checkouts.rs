//! A release is built from a complete checkout of its commit, whatever the layout and the settings
//! are.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::*;

/// Makes the repository `toy`. Release 1 has no workspace, and release 2 has the package `e2e`. The
/// program prints what `git describe` said during its build, a file of a submodule, and a constant
/// of a crate beside the repository.
const REPOSITORY: &str = r##"
git() { command git -c user.name=toy -c user.email=toy@localhost -c protocol.file.allow=always "$@"; }
package() { mkdir -p $1/src; printf '[package]\nname = "%s"\nedition = "2021"\n' $1 >$1/Cargo.toml; }
commit() { git add --all; git commit --message "$PWD"; git tag $1; }
package sibling
echo 'pub const NAME: &str = "sibling";' >sibling/src/lib.rs
git init schema
(cd schema; printf one >text; commit one)
package toy
cd toy
git init
printf '[dependencies]\nsibling.path = "../sibling"\n' >>Cargo.toml
git submodule add ../schema
cat >build.rs <<'END'
fn main() {
    let described = std::process::Command::new("git").args(["describe", "--tags"]).output().unwrap().stdout;
    println!("cargo:rerun-if-changed=build.rs\ncargo:rustc-env=TAG={}", String::from_utf8(described).unwrap());
}
END
echo 'fn main() { eprintln!("built {} {} {}", env!("TAG"), include_str!("../schema/text"), sibling::NAME) }' >src/main.rs
commit v1
(cd schema; printf two >text; commit two)
package e2e
touch e2e/src/lib.rs
printf '[workspace]\nmembers = ["e2e"]\n' >>Cargo.toml
commit v2
git clone --depth=1 "file://$PWD" ../shallow
mkdir -p target/debug/deps
"##;

/// The program is no node, so the start fails with its output.
#[peer_test]
#[ignore = "run by the tests of checkouts"]
async fn driven() -> peer::Result {
    ct_peer!({ exec: "toy", release: variable("TOY_RELEASE") }).await?;
    Ok(())
}

/// Makes the repository, and copies this executable to `own`.
fn prepare(own: &str) -> peer::Result<Folder> {
    installed("git", "git");
    let folder = Folder::new();
    run(command("sh")
        .args(["-ec", REPOSITORY])
        .current_dir(folder.path("")))
    .passed();
    copy_program(&std::env::current_exe()?, &folder.path(own));
    Ok(folder)
}

fn start(folder: &Folder, own: &str, package: &str, release: &str) -> Command {
    let mut command = command(folder.path(own));
    command
        .args(["--ignored", "--exact", "releases::checkouts::driven"])
        .env("TOY_RELEASE", release);
    command
        .env("CARGO_MANIFEST_DIR", folder.path(package))
        .env("XDG_CACHE_HOME", folder.path("a cache"));
    command
}

fn status(repository: &Path) -> String {
    run(command("git")
        .args(["status", "--porcelain=2", "--branch", "-uno"])
        .current_dir(repository))
    .passed()
    .stdout
}

#[peer_test(timetrap = "3m")]
async fn each_release_is_its_own_commit() -> peer::Result {
    let own = "toy/target/debug/deps/programs-0123456789abcdef";
    let folder = prepare(own)?;
    let before = status(&folder.path("toy"));
    // As in a hook of git.
    let hook = [
        ("GIT_DIR", folder.path("toy/.git")),
        ("GIT_INDEX_FILE", folder.path("toy/.git/index")),
    ];
    run(start(&folder, own, "toy/e2e", "v1").envs(hook)).says(&["built v1 one sibling"]);
    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    run(start(&folder, own, "toy/e2e", "v2").env("CARGO_BUILD_TARGET", platform))
        .says(&["built v2 two sibling"]);
    run(&mut start(&folder, own, "toy/e2e", "v2")).says(&["built v2 two sibling"]);
    run(start(&folder, own, "toy", "v1").env("CARGO_BUILD_BUILD_DIR", folder.path("mine")))
        .says(&["built v1 one sibling"]);
    assert!(!folder.path("mine").exists());
    run(&mut start(&folder, own, "shallow", "v1"))
        .failed()
        .says(&["this clone is shallow", "`fetch-depth: 0`"]);
    assert_eq!(status(&folder.path("toy")), before);
    assert_eq!(
        std::fs::read_dir(folder.path("a cache/peer-releases"))?
            .flatten()
            .filter(|entry| entry.path().is_dir())
            .count(),
        0
    );
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn without_a_target_directory_the_cache_is_private() -> peer::Result {
    let folder = prepare("moved")?;
    run(&mut start(&folder, "moved", "toy", "v1"))
        .says(&["built v1 one sibling", "a cache/peer-releases/"]);
    std::fs::set_permissions(
        folder.path("a cache/peer-releases"),
        PermissionsExt::from_mode(0o777),
    )?;
    run(&mut start(&folder, "moved", "toy", "v1"))
        .failed()
        .says(&["is not a private directory", "XDG_CACHE_HOME"]);
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn only_a_checkout_of_a_killed_build_is_removed() -> peer::Result {
    let folder = prepare("moved")?;
    let cache = folder.path("a cache/peer-releases");
    let checkouts = || {
        let paths = std::fs::read_dir(&cache).unwrap().flatten();
        let is_checkout = |path: &PathBuf| {
            path.is_dir()
                && path
                    .file_name()
                    .unwrap()
                    .to_string_lossy()
                    .contains("checkout")
        };
        Vec::from_iter(paths.map(|entry| entry.path()).filter(is_checkout))
    };

    // In place of cargo, this kills the build script.
    write_program(&folder.path("killer"), "#!/bin/sh\nkill -KILL $PPID\n");
    run(start(&folder, "moved", "toy", "v1").env("CARGO", folder.path("killer"))).failed();
    let left = checkouts();
    assert_eq!(left.len(), 1);
    run(&mut start(&folder, "moved", "toy", "v1")).says(&["built v1 one sibling"]);
    assert!(checkouts().is_empty());

    let of_user = [left[0].join("thesis"), cache.join("lock")];
    std::fs::create_dir(&left[0])?;
    for file in &of_user {
        std::fs::write(file, "text")?;
    }
    run(&mut start(&folder, "moved", "toy", "v2")).says(&["built v2 two sibling"]);
    assert_eq!(checkouts(), left);
    for file in &of_user {
        assert_eq!(std::fs::read_to_string(file)?, "text");
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn an_unreachable_submodule_that_the_build_does_not_need_is_left_out() -> peer::Result {
    let folder = prepare("moved")?;
    let script = r#"git config --file .gitmodules submodule.private.path private
        git config --file .gitmodules submodule.private.url ../missing
        git update-index --add --cacheinfo "160000,$(git rev-parse v1),private" .gitmodules
        git -c user.name=toy -c user.email=toy@localhost commit --message private
        git tag v3"#;
    run(command("sh")
        .args(["-ec", script])
        .current_dir(folder.path("toy")))
    .passed();
    run(&mut start(&folder, "moved", "toy", "v3")).says(&["built v3 two sibling"]);
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_safe_directory_of_another_user_is_built() -> peer::Result {
    if !rustix::process::geteuid().is_root() {
        skip("only root can give a repository to another user");
    }
    let folder = prepare("moved")?;
    let (toy, config) = (folder.path("toy").canonicalize()?, folder.path("gitconfig"));
    run(command("chown").args(["-R", "1:1"]).arg(&toy)).passed();
    std::fs::write(
        &config,
        format!(
            "[safe]\ndirectory = {0}\ndirectory = {0}/schema\n",
            toy.display()
        ),
    )?;
    run(start(&folder, "moved", "toy", "v1").env("GIT_CONFIG_GLOBAL", config))
        .says(&["built v1 one sibling"]);
    Ok(())
}
