//! What is left of System V segments and directories after a test has passed, failed or been
//! killed.
//!
//! Most tests here run themselves in a second process, which is the subject.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use peer::prelude::*;
use support::installed::installed;
use support::*;

use super::users::{as_in_docker, needs_root, output, shell};

/// Tells the subject how to end.
const END: &str = "LEFTOVERS_END";
const PATIENCE: Duration = Duration::from_secs(60);

fn subject(test: &str, end: &str) -> Command {
    let mut subject = as_in_docker();
    subject
        .args([&format!("leftovers::{test}"), "--exact", "--nocapture"])
        .env(END, end);
    subject
}

fn end_as(end: &str) {
    assert_ne!(end, "fail");
    if end == "kill" {
        signal("KILL", std::process::id());
    }
}

/// Returns the value that the subject has printed as `name=value`.
fn told(ran: &Ran, name: &str) -> String {
    let text = ran.text();
    text.lines()
        .find_map(|line| line.split_once(&format!("{name}=")))
        .expect(&text)
        .1
        .to_owned()
}

fn exists(segment: &str) -> bool {
    fs::read_to_string("/proc/sysvipc/shm")
        .unwrap()
        .lines()
        .any(|row| row.split_whitespace().nth(1) == Some(segment))
}

/// Starts a peer whose child creates a segment. Returns the peer, the segment and the pid of the
/// keeper.
async fn creator() -> peer::Result<(Peer, String, u32)> {
    let script =
        r#""$0" -e '$| = 1; print 0 + shmget(0, 64, 0600), " $ARGV[0]\n"; sleep' $PPID; exit"#;
    let user = Some(rustix::process::geteuid().as_raw())
        .filter(|uid| *uid != 0)
        .unwrap_or(4711);
    let options = shell(script)
        .arg(installed("perl", "perl-base"))
        .env_var("LC_ALL", "C")
        .user(user);
    let peer = ct_peer!(options.ready(Ready::Line(" "))).await?;
    let line = peer.output()[0].text().to_owned();
    let (segment, keeper) = line.split_once(' ').unwrap();
    Ok((peer, segment.to_owned(), keeper.parse()?))
}

#[peer_test(timetrap = "5m")]
async fn only_the_segments_of_peers_are_removed() -> peer::Result {
    if let Ok(end) = std::env::var(END) {
        let (peer, segment, keeper) = creator().await?;
        let foreign = run(command("perl").args(["-e", "print 0 + shmget(0, 64, 0600)"])).stdout;
        println!("segment={segment}\nforeign={foreign}");
        if end == "lose the keeper" {
            signal("KILL", keeper);
            peer.gone().await;
        }
        end_as(&end);
        return Ok(());
    }
    let (peer, own, _) = creator().await?;
    peer.kill().await?;
    peer.restart().await?;
    peer.kill().await?;
    for end in ["pass", "fail", "kill", "lose the keeper"] {
        let ran = run(&mut subject("only_the_segments_of_peers_are_removed", end));
        let (segment, foreign) = (told(&ran, "segment"), told(&ran, "foreign"));
        let removed = eventually(PATIENCE, || async { !exists(&segment) }).await;
        run(command("ipcrm").args(["-m", &foreign])).passed();
        assert!(removed.is_ok() && exists(&own), "{end}: {}", ran.text());
    }
    Ok(())
}

#[peer_test(repeat = 2)]
async fn a_segment_ends_with_its_scope_while_the_keeper_goes_on() -> peer::Result {
    static FIRST: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    let (peer, segment, _) = creator().await?;
    peer.kill().await?;
    let first = FIRST.get_or_init(|| segment.clone());
    assert_eq!(exists(first), *first == segment);
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn the_files_of_another_user_stay_only_after_a_failure() -> peer::Result {
    needs_root();
    if let Ok(end) = std::env::var(END) {
        let options =
            shell("mkdir logs; echo why > logs/db.log; : > $TMPDIR/file; dirname $TMPDIR");
        let name = peer::random_name("db");
        let annex = output(options.name(&name).user(4711).own_dir(true).own_tmp(true)).await?;
        println!("annex={annex}\nusual={}", priv_dir()?.join(name).display());
        end_as(&end);
        return Ok(());
    }
    // `/dev/shm` is a file system of its own.
    for (end, tmp) in [
        ("pass", "/tmp"),
        ("fail", "/tmp"),
        ("fail", "/dev/shm"),
        ("kill", "/tmp"),
    ] {
        let (bundles, mut subject) = (
            Folder::new(),
            subject("the_files_of_another_user_stay_only_after_a_failure", end),
        );
        let ran = run(subject
            .env("TMPDIR", tmp)
            .env("PEER_DUMP_DIR", bundles.path("")));
        let [annex, usual] = ["annex", "usual"].map(|name| PathBuf::from(told(&ran, name)));
        eventually(PATIENCE, || async { !annex.exists() }).await?;
        let in_bundle = run(command("find")
            .arg(bundles.path(""))
            .args(["-path", "*/files/db*/logs/db.log"]))
        .stdout;
        for log in [usual.join("logs/db.log"), in_bundle.trim().into()] {
            assert_eq!(
                fs::read_to_string(log).ok().as_deref(),
                (end == "fail").then_some("why\n"),
                "{}",
                ran.text()
            );
        }
        assert_eq!(
            fs::remove_dir_all(usual.parent().unwrap()).is_err(),
            end == "pass"
        );
    }
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn the_directories_of_old_runs_are_pruned() -> peer::Result {
    if let Ok(end) = std::env::var(END) {
        let directory = match &*end {
            "node" => ct_peer!().await?.call(directory_of_scope, ()).await?,
            _ => priv_dir()?,
        };
        println!("directory={}", directory.display());
        end_as(if end == "node" { "kill" } else { &end });
        return Ok(());
    }
    let place = Folder::new();
    if rustix::fs::setxattr(
        place.path(""),
        "user.test",
        b"1",
        rustix::fs::XattrFlags::empty(),
    )
    .is_err()
    {
        peer::skip("the temporary directory has no extended attributes");
    }
    // Outside cargo's target directory, an executable has its directories in `TMPDIR`.
    run(command("cp")
        .arg(std::env::current_exe()?)
        .arg(place.path("subject")))
    .passed();
    let leave_with = |end, keep| {
        let mut subject = command(place.path("subject"));
        subject.args([
            "leftovers::the_directories_of_old_runs_are_pruned",
            "--exact",
            "--nocapture",
        ]);
        without_harness(&mut subject)
            .current_dir(place.path(""))
            .env("TMPDIR", place.path(""));
        let directory = PathBuf::from(told(
            &run(subject.env(END, end).env("PEER_KEEP_DIRS", keep)),
            "directory",
        ));
        assert!(directory.starts_with(place.path("")), "{directory:?}");
        directory
    };
    let leave = |end| leave_with(end, "0");
    let age = |path: &Path| File::open(path)?.set_modified(SystemTime::UNIX_EPOCH);
    let (old, to_rename, recent) = (
        ["fail", "kill", "node"].map(leave),
        leave("fail"),
        ["kill"; 9].map(leave),
    );
    let spared = [
        to_rename.with_extension("saved"),
        to_rename.clone(),
        leave_with("pass", "1"),
        leave_with("node", "1"),
    ];
    fs::rename(&to_rename, &spared[0])?;
    fs::create_dir(&to_rename)?;
    old.iter().chain(&spared).try_for_each(|path| age(path))?;
    leave_with("fail", "1");
    assert!(old.iter().all(|path| path.exists()), "{old:?}");
    let last = leave("fail");
    assert!(!old.iter().any(|path| path.exists()), "{old:?}");
    for path in spared.iter().chain(&recent).chain([&last]) {
        assert!(path.exists(), "{path:?} was pruned");
    }
    Ok(())
}

#[remote]
fn directory_of_scope() -> PathBuf {
    priv_dir().unwrap().parent().unwrap().to_owned()
}

#[peer_test(timetrap = "5m")]
async fn a_later_scope_removes_the_tmp_of_an_origin_without_a_keeper() -> peer::Result {
    let said = output(shell("echo $PPID $TMPDIR").own_tmp(true)).await?;
    let (keeper, own) = said.split_once(' ').unwrap();
    if let Ok(end) = std::env::var(END) {
        println!("tmp={own}");
        signal("KILL", keeper.parse()?);
        end_as(&end);
        return Ok(());
    }
    let leave = |end| {
        told(
            &run(&mut subject(
                "a_later_scope_removes_the_tmp_of_an_origin_without_a_keeper",
                end,
            )),
            "tmp",
        )
    };
    let [left, _] = ["kill", "pass"].map(leave);
    // A parallel test may be the one that removes it.
    eventually(PATIENCE, || async { !Path::new(&left).exists() }).await?;
    assert!(Path::new(own).exists());
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn one_look_finds_the_segments_of_many_orphans() -> peer::Result {
    if !Path::new("/proc/self/io").exists() {
        peer::skip("the kernel does not count reads");
    }
    // The child exits without reaping its 200 children, so the keeper inherits them all at once.
    let script = r#"$| = 1; $keeper = getppid;
        sub reads { open my $io, "/proc/$keeper/task/$keeper/io" or die; (join("", <$io>) =~ /syscr: (\d+)/)[0] }
        $before = reads; pipe R, W;
        unless ($child = fork) {
            setpgrp;
            for (1..200) { next if fork; print "segment=", 0 + shmget(0, 64, 0600), "\n" if $_ == 200; exit }
            close W; <R>; exit;
        }
        close W; wait; 1 while kill 0, -$child;
        print "reads=", reads() - $before, "\n""#;
    let perl = shell(r#"LC_ALL=C exec "$0" -e "$1""#)
        .arg(installed("perl", "perl-base"))
        .arg(script);
    if std::env::var(END).is_ok() {
        println!("{}", output(perl).await?);
        return Ok(());
    }
    let ran = run(&mut subject(
        "one_look_finds_the_segments_of_many_orphans",
        "pass",
    ));
    assert!(
        told(&ran, "reads").parse::<u32>()? < 400 && !exists(&told(&ran, "segment")),
        "{}",
        ran.text()
    );
    Ok(())
}

#[peer_test(timetrap = "5m")]
async fn a_kill_during_initdb_leaves_no_segment() -> peer::Result {
    // By default, PostgreSQL also creates files in `/dev/shm`, which would stay.
    let script = r#"share=$("$1" --sharedir); cp "$share"/*.* "$TMPDIR"
        echo dynamic_shared_memory_type = sysv >> "$TMPDIR/postgresql.conf.sample"
        exec "$0" -L "$TMPDIR" -N --locale=C ."#;
    let initdb = shell(script)
        .args(["initdb", "pg_config"].map(|it| installed(it, "postgresql")))
        .own_tmp(true);
    if let Ok(end) = std::env::var(END) {
        let initdb = if rustix::process::geteuid().is_root() {
            initdb.user("postgres")
        } else {
            initdb
        };
        let initdb = ct_peer!(initdb.own_dir(true)).await?;
        let lock = initdb.priv_dir()?.join("postmaster.pid");
        // The child of `initdb` writes the key and the id of its segment into the seventh line.
        let read = || {
            Some(
                fs::read_to_string(&lock)
                    .ok()?
                    .lines()
                    .nth(6)?
                    .split_whitespace()
                    .nth(1)?
                    .to_owned(),
            )
        };
        initdb
            .wait_for_line("creating configuration files ... ok")
            .await?;
        let segment = eventually(PATIENCE, || async { read() }).await?;
        println!("segment={segment}\ndirectory={}", priv_dir()?.display());
        end_as(&end);
        initdb.kill().await?;
        return Ok(());
    }
    for end in ["pass", "kill"] {
        let ran = run(&mut subject("a_kill_during_initdb_leaves_no_segment", end));
        let segment = told(&ran, "segment");
        eventually(PATIENCE, || async { !exists(&segment) }).await?;
        assert_eq!(
            fs::remove_dir_all(told(&ran, "directory")).is_ok(),
            end == "kill"
        );
    }
    Ok(())
}
