//! What a host receives before its first node starts. Each host is this machine, in a mount
//! namespace.

use std::fs;
use std::path::PathBuf;

use peer::prelude::*;
use support::installed::installed;
use support::sshd::needs_root;
use support::*;

use crate::bystanders::mark_name;
use crate::checks;

/// A host with an empty cache. `script` changes the host, and runs `"$@"`.
fn host(script: &str) -> peer::Result<Host> {
    needs_root("change mounts");
    installed("mount", "mount");
    if run(command("unshare").args(["--mount", "true"])).code != Some(0) {
        skip("mount namespaces are refused, as in a container without privileges");
    }
    let script = format!("cd \"$0\"; export XDG_CACHE_HOME=\"$0/a cache\"; {script}");
    Ok(Host::command(("unshare", ["--mount", "sh", "-ec", &script])).args([priv_dir()?]))
}

/// A library that the test executable needs, and a shell does not.
fn library() -> peer::Result<String> {
    let maps = fs::read_to_string("/proc/self/maps")?;
    Ok(maps
        .split_whitespace()
        .find(|word| word.contains("/libgcc_s"))
        .ok_or("libgcc_s is not loaded")?
        .to_owned())
}

#[remote]
pub(crate) fn folder() -> PathBuf {
    std::env::current_exe()
        .unwrap()
        .parent()
        .unwrap()
        .to_owned()
}

#[peer_test]
async fn a_host_that_has_the_libraries_gets_only_the_compressed_executable() -> peer::Result {
    installed("zstd", "zstd");
    let peer = ct_peer!({ on: host("tee received | \"$@\"")? }).await?;
    let build = peer.call(folder, ()).await?;
    let is_mark = |entry: &fs::DirEntry| entry.file_name() == *mark_name(&build);
    let files = fs::read_dir(&build)?.flatten();
    assert_eq!(files.filter(|entry| !is_mark(entry)).count(), 1);
    let received = fs::metadata(priv_dir()?.join("received"))?.len();
    let whole = fs::metadata(std::env::current_exe()?)?.len();
    assert!(received < whole / 2, "{received} of {whole} bytes");
    Ok(())
}

#[peer_test]
async fn a_host_that_lacks_a_library_gets_it() -> peer::Result {
    let host = host(&format!(
        "mount --bind /dev/null {}; exec \"$@\"",
        library()?
    ))?;
    checks::works(host.clone()).await?;
    checks::runs_a_server(host).await
}

#[peer_test]
async fn a_host_with_an_old_library_gets_ours() -> peer::Result {
    // The loader reports a missing version of symbols, as it does for an old C library.
    let script = format!(
        "sed s/GCC_3.3/GCC_1.3/g {0} >old; mount --bind old {0}; exec \"$@\"",
        library()?
    );
    let peer = ct_peer!({ on: host(&script)? }).await?;
    assert!(peer.call(folder, ()).await?.ends_with("peer-portable"));
    Ok(())
}

#[peer_test]
async fn a_host_of_another_architecture_gets_nothing() -> peer::Result {
    let error = ct_peer!({ on: host("touch received; tee received | linux32 \"$@\"")? })
        .await
        .unwrap_err();
    says(error, &["its processor has another architecture"]);
    assert_eq!(fs::metadata(priv_dir()?.join("received"))?.len(), 0);
    Ok(())
}

#[peer_test]
async fn an_unusable_cache_has_its_hint() -> peer::Result {
    for (option, hint) in [
        ("noexec", "set XDG_CACHE_HOME"),
        ("ro", "set XDG_CACHE_HOME"),
        ("size=64k", "disk is full"),
    ] {
        let script =
            format!("mkdir -p 'a cache'; mount -t tmpfs -o {option} tmpfs 'a cache'; exec \"$@\"");
        says(ct_peer!({ on: host(&script)? }).await.unwrap_err(), &[hint]);
    }
    Ok(())
}

#[peer_test]
async fn a_user_without_a_home_has_a_temporary_cache() -> peer::Result {
    let peer =
        ct_peer!({ on: host("unset XDG_CACHE_HOME; HOME=/proc TMPDIR=$0 exec \"$@\"")? }).await?;
    assert!(
        peer.call(folder, ())
            .await?
            .starts_with(priv_dir()?.canonicalize()?.join("peer-cache-0"))
    );
    Ok(())
}

#[peer_test]
async fn a_server_runs_with_a_noexec_tmp_and_a_read_only_one_has_its_hint() -> peer::Result {
    let with = |option| {
        host(&format!(
            "mkdir -p tmp; mount -t tmpfs -o {option} tmpfs tmp; TMPDIR=$0/tmp exec \"$@\""
        ))
    };
    says(
        ct_peer!({ on: with("ro")? }).await.unwrap_err(),
        &["Read-only file system", "set TMPDIR on the host"],
    );
    checks::runs_a_server(with("noexec")?).await
}

#[peer_test]
async fn the_cache_evicts_by_age_and_size_and_keeps_builds_in_use() -> peer::Result {
    // The age in minutes, the size, and whether the build stays.
    let by_age = [vec![(60, 1 << 20, true); 12], vec![(8 * 24 * 60, 1, false)]].concat();
    let by_size = vec![(1, 3 << 30, true), (5, 1, true), (60, 1, false)];
    for (case, builds) in [("age", by_age), ("size", by_size)] {
        let cache = priv_dir()?.join(case).join("peer");
        let folder = |number: usize| cache.join(format!("{number:032x}"));
        for (number, (minutes, size, _)) in builds.iter().enumerate() {
            fs::create_dir_all(folder(number))?;
            fs::File::create(folder(number).join("node"))?.set_len(*size)?;
            fs::File::create(folder(number).join(mark_name(&folder(number))))?;
            let used = std::time::SystemTime::now() - Duration::from_secs(minutes * 60);
            fs::File::open(folder(number))?.set_modified(used)?;
        }
        ct_peer!({ on: host(&format!("XDG_CACHE_HOME=$0/{case} exec \"$@\""))? }).await?;
        for (number, build) in builds.iter().enumerate() {
            assert_eq!(folder(number).exists(), build.2, "{build:?}");
        }
    }
    Ok(())
}
