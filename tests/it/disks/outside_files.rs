//! Files outside the directory of the node.

use std::fs;

use peer::prelude::*;
use support::disks::shell::{
    assert_survivors, list_files, power_off_and_list, run_script, shell_after, start_shell,
};
use support::says;

/// A script, and the files after a power loss. The script begins with the file `../out/x`.
struct Case {
    script: &'static str,
    /// The files in the directory of the node.
    inside: &'static str,
    /// The files in `../out`.
    outside: &'static str,
}

const CASES: &[Case] = &[
    Case {
        script: "ln -s ../out l; sync .; put l/x 2; sync l/x; put l/x 3; put l/y 4",
        inside: "l->../out",
        outside: "x=123 y=4",
    },
    Case {
        script: "ln -s ../out l",
        inside: "",
        outside: "x=1",
    },
    Case {
        script: "put a 2; sync a; ln -sf ../out/x a",
        inside: "a=2",
        outside: "x=1",
    },
    Case {
        script: "mkdir d; put d/x 2; sync; rm -r d; ln -s ../out d",
        inside: "d(x=2)",
        outside: "x=1",
    },
    Case {
        script: "ln ../out/x a; sync .; put a 2",
        inside: "a=1",
        outside: "x=12",
    },
    Case {
        script: "put a 2; sync a; put a 3; ln a ../out/y",
        inside: "a=2",
        outside: "x=1 y=23",
    },
    Case {
        script: "put a 2; sync a; put a 3; mv a ../out/y",
        inside: "a=2",
        outside: "x=1 y=23",
    },
    Case {
        script: "mkdir d; put d/a 2; sync; put d/a 3; mv d ../out",
        inside: "d(a=2)",
        outside: "d(a=23) x=1",
    },
    // What was durable outside stays so inside.
    Case {
        script: "mv ../out/x a; sync .",
        inside: "a=1",
        outside: "",
    },
    Case {
        script: "put ../out/y 2; sync ../out/y; mv ../out/y a; sync .",
        inside: "a=2",
        outside: "x=1",
    },
    Case {
        script: "printf 2 | dd of=../out/y oflag=sync; mv ../out/y a; sync .",
        inside: "a=2",
        outside: "x=1",
    },
    Case {
        script: "printf 2 | dd of=../out/y oflag=sync; put a 3; sync .",
        inside: "a=",
        outside: "x=1 y=2",
    },
    Case {
        script: "mkdir -p ../out/t/e; put ../out/t/e/a 2; sync ../out/t/e/a; mv ../out/t d; sync .",
        inside: "d(e(a=2))",
        outside: "x=1",
    },
    Case {
        script: "mv ../out d; sync .; mkdir ../out",
        inside: "d(x=1)",
        outside: "",
    },
    Case {
        script: "mkdir d; put d/a 2; sync d/a; mv d ../out; sync .; mv ../out/d e; sync .",
        inside: "e(a=2)",
        outside: "x=1",
    },
];

#[peer_test]
async fn a_power_loss_changes_nothing_outside() -> peer::Result {
    let outside = priv_dir()?.join("out");
    for case in CASES {
        fs::create_dir(&outside)?;
        fs::write(outside.join("x"), "1")?;

        assert_survivors(case.script, case.inside).await;
        assert_eq!(list_files(&outside), case.outside, "{}", case.script);

        fs::remove_dir_all(&outside)?;
    }
    Ok(())
}

#[peer_test]
async fn a_snapshot_that_another_process_has_written_keeps_its_bytes() -> peer::Result {
    let shell = start_shell().await;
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
