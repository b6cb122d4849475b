//! The cache of `initdb`.

use std::path::{Path, PathBuf};
use std::{fs, thread};

use peer::prelude::*;
use support::Folder;
use support::databases::needs_postgres;

use crate::databases::{run_to_the_end, subject_without_limit};

/// The shared server that a run has used.
pub(crate) struct UsedServer {
    /// Differs for each call of `initdb`.
    pub(crate) identifier: String,
    password: String,
}

/// Runs a test with `caches` as its `XDG_CACHE_HOME`.
pub(crate) fn run_with_caches(caches: &Path) -> UsedServer {
    let folder = Folder::new();
    let mut test = subject_without_limit!("records_its_server");
    test.env("XDG_CACHE_HOME", caches)
        .env("OUT", folder.path("out"));
    run_to_the_end(&mut test).passed();

    let text = fs::read_to_string(folder.path("out")).unwrap();
    let (identifier, password) = text.split_once(' ').unwrap();
    UsedServer {
        identifier: identifier.to_owned(),
        password: password.to_owned(),
    }
}

pub(crate) fn cache_entries(caches: &Path) -> Vec<PathBuf> {
    let listing = caches.join("peer-initdb").read_dir().unwrap();
    listing
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir())
        .collect()
}

#[peer_test(timetrap = "off")]
async fn runs_share_the_cache_until_it_is_damaged() -> peer::Result {
    needs_postgres();
    let folder = Folder::new();
    let caches = folder.path("");

    let concurrent = thread::scope(|threads| {
        let runs = [(); 3].map(|()| threads.spawn(|| run_with_caches(&caches)));
        runs.map(|run| run.join().unwrap())
    });

    let later = run_with_caches(&caches);
    let [entry] = &cache_entries(&caches)[..] else {
        panic!("the cache has not exactly one entry");
    };
    assert!(
        concurrent
            .iter()
            .any(|server| server.identifier == later.identifier)
    );
    assert!(
        concurrent
            .iter()
            .all(|server| server.password != later.password)
    );
    assert_ne!(fs::read_to_string(entry.join("password"))?, later.password);

    fs::write(entry.join("data/global/pg_control"), [0; 8192])?;
    let rebuilt = run_with_caches(&caches).identifier;
    assert_ne!(rebuilt, later.identifier);
    assert_eq!(run_with_caches(&caches).identifier, rebuilt);
    Ok(())
}
