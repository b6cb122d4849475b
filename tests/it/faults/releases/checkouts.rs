//! A release is built from a complete checkout of its commit, whatever the layout and the settings
//! are.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::*;

/// Makes the repository `toy`. Release 1 has no workspace, and release 2 has the package `e2e`. The
/// program prints what `git describe` said during its build, a file of a submodule, and a constant
/// of a crate beside the repository.
const CREATE_REPOSITORY: &str = r##"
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

/// Tags a release 3, with another submodule that does not exist.
const ADD_MISSING_SUBMODULE: &str = r#"
git config --file .gitmodules submodule.private.path private
git config --file .gitmodules submodule.private.url ../missing
git update-index --add --cacheinfo "160000,$(git rev-parse v1),private" .gitmodules
git -c user.name=toy -c user.email=toy@localhost commit --message private
git tag v3
"#;

/// A place for the test executable from which no target directory can be found.
const OUTSIDE_TARGET: &str = "moved";

const V1_OUTPUT: &str = "built v1 one sibling";
const V2_OUTPUT: &str = "built v2 two sibling";

/// A folder with the repository `toy`, a cache, and a copy of the subject's executable.
struct Project {
    folder: Folder,
    executable: PathBuf,
}

impl Project {
    /// `executable` is the place of the copy in the folder.
    fn create(executable: &str) -> Self {
        installed("git", "git");
        let folder = Folder::new();
        let executable = folder.path(executable);
        let project = Self { folder, executable };
        project.run_script("", CREATE_REPOSITORY);
        copy_program(&Harness::Main.executable(), &project.executable);
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path(name)
    }

    /// Returns the standard output of the script.
    #[track_caller]
    fn run_script(&self, directory: &str, script: &str) -> String {
        let mut shell = command("sh");
        shell
            .args(["-ec", script])
            .current_dir(self.path(directory));
        run(&mut shell).passed().stdout
    }

    /// A command for a test of `package` that builds and starts this release.
    fn start(&self, package: &str, release: &str) -> Command {
        let mut test = command(&self.executable);
        test.args(["--exact", &test_name(module_path!(), "starts_a_release")])
            .env("TOY_RELEASE", release)
            .env("CARGO_MANIFEST_DIR", self.path(package))
            .env("XDG_CACHE_HOME", self.path("a cache"));
        test
    }

    fn git_status(&self) -> String {
        self.run_script("toy", "git status --porcelain=2 --branch -uno")
    }

    fn cache(&self) -> PathBuf {
        self.path("a cache/peer-releases")
    }

    fn cached_directories(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.cache()).unwrap().flatten();
        entries
            .map(|entry| entry.path())
            .filter(|path| path.is_dir())
            .collect()
    }

    fn checkouts(&self) -> Vec<PathBuf> {
        let mut directories = self.cached_directories();
        directories.retain(|path| {
            let name = path.file_name().unwrap().to_string_lossy();
            name.contains("checkout")
        });
        directories
    }
}

#[peer_test(timetrap = "3m")]
fn each_release_is_its_own_commit() {
    let project = Project::create("toy/target/debug/deps/programs-0123456789abcdef");
    let status_before = project.git_status();

    let in_git_hook = [
        ("GIT_DIR", project.path("toy/.git")),
        ("GIT_INDEX_FILE", project.path("toy/.git/index")),
    ];
    run(project.start("toy/e2e", "v1").envs(in_git_hook)).says(&[V1_OUTPUT]);

    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let mut for_platform = project.start("toy/e2e", "v2");
    run(for_platform.env("CARGO_BUILD_TARGET", platform)).says(&[V2_OUTPUT]);
    run(&mut project.start("toy/e2e", "v2")).says(&[V2_OUTPUT]);

    let build_dir = project.path("mine");
    let mut with_build_dir = project.start("toy", "v1");
    run(with_build_dir.env("CARGO_BUILD_BUILD_DIR", &build_dir)).says(&[V1_OUTPUT]);
    assert!(!build_dir.exists(), "it used the user's build directory");

    let shallow = run(&mut project.start("shallow", "v1")).failed();
    shallow.says(&["this clone is shallow", "`fetch-depth: 0`"]);

    assert_eq!(project.git_status(), status_before);
    assert_eq!(project.cached_directories(), Vec::<PathBuf>::new());
}

#[peer_test(timetrap = "3m")]
fn without_a_target_directory_the_cache_is_private() -> peer::Result {
    let project = Project::create(OUTSIDE_TARGET);
    run(&mut project.start("toy", "v1")).says(&[V1_OUTPUT, "a cache/peer-releases/"]);

    fs::set_permissions(project.cache(), Permissions::from_mode(0o777))?;
    let ran = run(&mut project.start("toy", "v1")).failed();
    ran.says(&["is not a private directory", "XDG_CACHE_HOME"]);
    Ok(())
}

#[peer_test(timetrap = "3m")]
fn only_a_checkout_of_a_killed_build_is_removed() -> peer::Result {
    let project = Project::create(OUTSIDE_TARGET);

    // In place of cargo, this kills the build script.
    let killer = project.path("killer");
    write_program(&killer, "#!/bin/sh\nkill -KILL $PPID\n");
    run(project.start("toy", "v1").env("CARGO", killer)).failed();
    let leftovers = project.checkouts();
    assert_eq!(leftovers.len(), 1);

    run(&mut project.start("toy", "v1")).says(&[V1_OUTPUT]);
    assert_eq!(project.checkouts(), Vec::<PathBuf>::new());

    // Files of the user stay, even in a directory with the name of that checkout.
    fs::create_dir(&leftovers[0])?;
    let files_of_user = [leftovers[0].join("thesis"), project.cache().join("lock")];
    for file in &files_of_user {
        fs::write(file, "text")?;
    }
    run(&mut project.start("toy", "v2")).says(&[V2_OUTPUT]);
    assert_eq!(project.checkouts(), leftovers);
    for file in &files_of_user {
        assert_eq!(fs::read_to_string(file)?, "text");
    }
    Ok(())
}

#[peer_test(timetrap = "3m")]
fn an_unreachable_submodule_that_the_build_does_not_need_is_left_out() {
    let project = Project::create(OUTSIDE_TARGET);
    project.run_script("toy", ADD_MISSING_SUBMODULE);
    run(&mut project.start("toy", "v3")).says(&["built v3 two sibling"]);
}

#[peer_test(timetrap = "3m")]
fn a_safe_directory_of_another_user_is_built() -> peer::Result {
    needs::root("give a repository to another user");
    let project = Project::create(OUTSIDE_TARGET);
    project.run_script("", "chown -R 1:1 toy");

    let repository = project.path("toy").canonicalize()?;
    let repository = repository.display();
    let config = project.path("gitconfig");
    fs::write(
        &config,
        format!("[safe]\ndirectory = {repository}\ndirectory = {repository}/schema\n"),
    )?;
    run(project.start("toy", "v1").env("GIT_CONFIG_GLOBAL", config)).says(&[V1_OUTPUT]);
    Ok(())
}
