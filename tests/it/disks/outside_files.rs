//! Files outside the directory of the node.

use std::fs;

use peer::prelude::*;
use support::disks::shell::{list_files, power_off_and_list, run_script, shell_after};
use support::says;

#[peer_test]
async fn a_power_loss_changes_nothing_outside() -> peer::Result {
    let cases = [
        (
            "ln -s ../out l; sync .; put l/x 2; sync l/x; put l/x 3; put l/y 4",
            "l->../out",
            "x=123 y=4",
        ),
        ("ln -s ../out l", "", "x=1"),
        ("put a 2; sync a; ln -sf ../out/x a", "a=2", "x=1"),
        (
            "mkdir d; put d/x 2; sync; rm -r d; ln -s ../out d",
            "d(x=2)",
            "x=1",
        ),
        ("ln ../out/x a; sync .; put a 2", "a=1", "x=12"),
        ("put a 2; sync a; put a 3; ln a ../out/y", "a=2", "x=1 y=23"),
        ("put a 2; sync a; put a 3; mv a ../out/y", "a=2", "x=1 y=23"),
        (
            "mkdir d; put d/a 2; sync; put d/a 3; mv d ../out",
            "d(a=2)",
            "d(a=23) x=1",
        ),
        // What was durable outside stays so inside.
        ("mv ../out/x a; sync .", "a=1", ""),
        (
            "put ../out/y 2; sync ../out/y; mv ../out/y a; sync .",
            "a=2",
            "x=1",
        ),
        (
            "printf 2 | dd of=../out/y oflag=sync; mv ../out/y a; sync .",
            "a=2",
            "x=1",
        ),
        (
            "printf 2 | dd of=../out/y oflag=sync; put a 3; sync .",
            "a=",
            "x=1 y=2",
        ),
        (
            "mkdir -p ../out/t/e; put ../out/t/e/a 2; sync ../out/t/e/a; mv ../out/t d; sync .",
            "d(e(a=2))",
            "x=1",
        ),
        ("mv ../out d; sync .; mkdir ../out", "d(x=1)", ""),
        (
            "mkdir d; put d/a 2; sync d/a; mv d ../out; sync .; mv ../out/d e; sync .",
            "e(a=2)",
            "x=1",
        ),
    ];
    let outside = priv_dir()?.join("out");
    for (script, left, left_outside) in cases {
        fs::create_dir(&outside)?;
        fs::write(outside.join("x"), "1")?;
        assert_eq!(
            [
                power_off_and_list(&shell_after(script).await).await,
                list_files(&outside)
            ],
            [left, left_outside],
            "{script}"
        );
        fs::remove_dir_all(&outside)?;
    }
    Ok(())
}

#[peer_test]
async fn a_snapshot_that_another_process_has_written_keeps_its_bytes() -> peer::Result {
    let shell = shell_after("true").await;
    fs::write(priv_dir()?.join("moved"), "1")?;
    shell.disk().sync().await?;
    fs::write(priv_dir()?.join("linked"), "2")?;
    run_script(&shell, "mv ../moved a; ln ../linked b; sync .").await;
    assert_eq!(power_off_and_list(&shell).await, "a=1 b=2");
    Ok(())
}

#[peer_test]
async fn a_directory_that_has_become_a_link_is_refused() -> peer::Result {
    let shell =
        shell_after(r#"put a 1; own=$(pwd -P); mv "$own" ../moved; ln -s moved "$own""#).await;
    says(
        shell.power_off().await.unwrap_err(),
        &["no longer a directory"],
    );
    assert_eq!(list_files(&priv_dir()?.join("moved")), "a=1");
    Ok(())
}
