//! The end of a container kills the hosts of shared functions before they have cleaned up.

use std::fs;
use std::path::PathBuf;

use peer::prelude::*;
use rustix::fs::{XattrFlags, setxattr};
use support::installed::skip_unavailable;
use support::{DEADLINE, Folder};

use crate::databases::{run_to_the_end, subject_without_limit};

#[peer::shared]
async fn directory_of_this_run() -> peer::Result<PathBuf> {
    Ok(priv_dir()?)
}

#[peer_test(timetrap = "off")]
async fn the_next_run_removes_the_directories_of_a_run_that_has_passed() -> peer::Result {
    let in_use = directory_of_this_run().await?;
    let marked = setxattr(&in_use, "user.test", b"1", XattrFlags::empty());
    if marked.is_err() {
        skip_unavailable("the target directory has no extended attributes");
    }

    let links = Folder::new();
    let run_with_link = |name, keep_dirs| {
        let mut test = subject_without_limit!("links_to_a_shared_directory");
        test.env("LINK", links.path(name))
            .env("PEER_KEEP_DIRS", keep_dirs);
        run_to_the_end(&mut test)
    };
    run_with_link("failed", "0").failed();
    run_with_link("passed", "0").passed();
    run_with_link("kept", "1").passed();
    run_with_link("last", "0").passed();

    // Another run may be in the middle of the removal.
    eventually(DEADLINE, || async { !links.path("passed").exists() }).await?;
    let removed = links.path("passed").read_link()?;
    assert_eq!(
        in_use.parent(),
        removed.parent(),
        "a run examines only the directories beside its own"
    );
    assert!(in_use.exists());
    for name in ["failed", "kept"] {
        fs::remove_dir_all(links.path(name).read_link()?).expect(name);
    }
    Ok(())
}
