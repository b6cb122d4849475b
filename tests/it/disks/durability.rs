//! What a sync makes durable, and what it does not.

use std::fs;
use std::os::unix::fs::MetadataExt;

use peer::prelude::*;
use support::disks::shell::{assert_survivors, power_off_and_list, run_script, shell_after};
use support::installed::skip_unavailable;

#[peer_test]
async fn a_file_keeps_the_bytes_of_its_last_sync() {
    assert_survivors("put a 1", "").await;
    assert_survivors("put a 1; sync .", "a=").await;
    assert_survivors("put a 1; sync a; put a 2", "a=1").await;
    assert_survivors("put a 1; sync -d a; put a 2; sync -d a; put a 3", "a=12").await;
    assert_survivors("put a 123; sync a; printf x 1<>a", "a=123").await;
    assert_survivors("put a 123; sync a; : >a", "a=123").await;
    assert_survivors("put a 123; sync a; truncate -s 1 a; sync a; put a 4", "a=1").await;
    assert_survivors(
        "mkdir d; put a 1; put d/b 2; sync; put a 3; put c 4",
        "a=1 d(b=2)",
    )
    .await;
    assert_survivors(
        "mkdir d; put a 1; put d/b 2; sync -f a; rm -r d",
        "a=1 d(b=2)",
    )
    .await;
}

#[peer_test]
async fn the_sync_of_a_file_keeps_its_own_path_only() {
    assert_survivors(
        "mkdir -p d/e f; put d/e/a 1; put d/e/b 2; sync d/e/a",
        "d(e(a=1))",
    )
    .await;
    assert_survivors("put a 1; sync a; mv a b; sync b", "b=1").await;
    assert_survivors(
        "put log 1; sync log; mv log old; put log 2; sync log",
        "log=2 old=1",
    )
    .await;
    assert_survivors(
        "mkdir d; put d/a 1; sync d/a; mv d e; put e/b 2; sync e/b",
        "e(a=1 b=2)",
    )
    .await;
}

#[peer_test]
async fn a_rename_or_removal_needs_a_sync_of_the_directory() {
    assert_survivors("put a 1; put new 2; sync a new; mv new a", "a=1 new=2").await;
    assert_survivors("put a 1; put new 2; sync a new; mv new a; sync .", "a=2").await;
    assert_survivors("put a 1; sync a; put new 2; mv new a; sync .", "a=").await;
    assert_survivors("put a 1; sync a; rm a; put b 2; sync b", "a=1 b=2").await;
    assert_survivors("put a 1; sync a; rm a; sync .", "").await;
    assert_survivors("put a 1; put b 2; sync; mv a c; mv b a; mv c b", "a=1 b=2").await;
    assert_survivors(
        "mkdir d; put d/a 1; put f 2; sync; mv d e; mv f d; mv e f",
        "d(a=1) f=2",
    )
    .await;
    assert_survivors(
        "ln -s x link; mkfifo fifo; sync .; rm fifo; ln -sf y link",
        "fifo link->x",
    )
    .await;
}

#[peer_test]
async fn a_rename_across_directories_is_atomic() {
    assert_survivors("mkdir d e; put d/a 1; sync; mv d/a e", "d(a=1) e()").await;
    assert_survivors("mkdir d e; put d/a 1; sync; mv d/a e; sync d", "d() e(a=1)").await;
    assert_survivors("mkdir d e; put d/a 1; sync; mv d/a e; sync e", "d() e(a=1)").await;
    assert_survivors(
        "mkdir d e; put d/a 1; sync; mv d/a e; rmdir d; sync .",
        "e(a=1)",
    )
    .await;
    assert_survivors("put a 1; sync; mkdir -p d/e; mv a d/e; sync .", "d(e(a=1))").await;
    assert_survivors(
        "mkdir -p d/e; put d/a 1; sync; mv d/e .; mv d e; sync e",
        "e(d(a=1))",
    )
    .await;
    assert_survivors(
        "mkdir d e; put d/a 1; put e/a 2; sync; mv d/a e/a; sync d",
        "d() e(a=1)",
    )
    .await;
}

#[peer_test]
async fn hard_links_share_their_bytes() -> peer::Result {
    assert_survivors("put a 1; sync a; ln a b", "a=1").await;
    assert_survivors("put a 1; ln a b; sync .; sync b; put a 2", "a=1 b=1").await;
    assert_survivors("mkdir d; put a 1; sync; ln a d/b; rm a; sync .", "d(b=1)").await;

    let shell = shell_after("put a 1; ln a b; sync; rm a b").await;
    assert_eq!(power_off_and_list(&shell).await, "a=1 b=1");
    assert_eq!(shell.priv_dir()?.join("a").metadata()?.nlink(), 2);
    Ok(())
}

#[peer_test]
async fn a_new_file_inherits_nothing_from_a_deleted_one() {
    assert_survivors("put a 1; sync a; rm a; put b 2; sync .", "b=").await;
    assert_survivors("put a 1; sync a; rm a; sync .; put a 2; sync .", "a=").await;
    assert_survivors("put a 1; sync a; rm a; put a 2", "a=1").await;
}

#[peer_test]
async fn sparse_and_preallocated_files_keep_their_size() -> peer::Result {
    let script = "truncate -s 8G sparse; put sparse 1; fallocate -l 1M log; printf 2 1<>log; sync";
    let shell = shell_after(script).await;
    let unsynced = "rm sparse; printf 34 | dd of=log bs=1 seek=65535 conv=notrunc";
    run_script(&shell, unsynced).await;
    assert_eq!(shell.power_off().await?.bytes(), 2);

    let sparse = shell.priv_dir()?.join("sparse").metadata()?;
    assert_eq!(sparse.len(), (8 << 30) + 1);
    assert!(sparse.blocks() < 1000, "the hole was filled: {sparse:?}");

    let mut synced_log = vec![0; 1 << 20];
    synced_log[0] = b'2';
    let log = fs::read(shell.priv_dir()?.join("log"))?;
    assert!(log == synced_log, "the log differs from its synced bytes");
    Ok(())
}

#[peer_test]
async fn modes_times_and_inode_numbers_survive() -> peer::Result {
    let script = "mkdir -m 750 d e; put d/a 1; put e/b 2; chmod 500 d/a; chmod 200 e/b; sync";
    let shell = shell_after(script).await;
    let metadata = |name| shell.priv_dir().unwrap().join(name).metadata().unwrap();
    let modified_before = metadata("d/a").modified()?;
    let inode_before = metadata("e/b").ino();

    let unsynced = "rm -rf d; put e/b 3; chmod 400 e/b; mv e/b e/c; chmod 500 e";
    run_script(&shell, unsynced).await;
    assert_eq!(power_off_and_list(&shell).await, "d(a=1) e(b=2)");

    for (name, mode) in [("d", 0o750), ("d/a", 0o500), ("e", 0o500), ("e/b", 0o400)] {
        assert_eq!(metadata(name).mode() & 0o777, mode, "{name}");
    }
    assert_eq!(metadata("d/a").modified()?, modified_before);
    assert_eq!(metadata("e/b").ino(), inode_before);

    // An ordinary user could not remove the read-only directory after the test.
    fs::set_permissions(shell.priv_dir()?.join("e"), metadata("d").permissions())?;
    Ok(())
}

#[peer_test]
async fn a_restored_file_has_its_extended_attributes() -> peer::Result {
    use rustix::fs::{XattrFlags, getxattr, setxattr};

    let shell = shell_after("put a 1").await;
    let path = shell.priv_dir()?.join("a");
    let stored = setxattr(&path, "user.term", &[7], XattrFlags::empty());
    if stored.is_err() {
        skip_unavailable("the file system has no extended attributes");
    }

    run_script(&shell, "sync a; rm a").await;
    shell.power_off().await?;

    let mut value = [0_u8];
    getxattr(&path, "user.term", &mut value[..])?;
    assert_eq!(value, [7]);
    Ok(())
}

#[peer_test]
async fn deleted_files_do_not_pile_up() -> peer::Result {
    let shell =
        shell_after("for n in 1 2 3; do touch $(seq -f $n-%g 550); sync $n-*; rm $n-*; done").await;
    assert_eq!(shell.power_off().await?.files().len(), 550);
    Ok(())
}
