//! The cache of `initdb`.

use std::fs;
use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::installed::installed;
use support::*;

use super::{postgres, whole_run};

#[peer_test(strict)]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    let db = postgres().database().await?;
    let identifier = db
        .sql("SELECT system_identifier FROM pg_control_system()")
        .await?;
    Ok(fs::write(
        variable("OUT"),
        format!("{identifier} {}", db.password()),
    )?)
}

pub(super) struct Seen {
    /// Differs for each call of `initdb`.
    pub(super) identifier: String,
    password: String,
}

pub(super) fn run_with(caches: &Path) -> Seen {
    let folder = Folder::new();
    let mut test = driven!("driven", unhurried);
    whole_run(
        test.env("XDG_CACHE_HOME", caches)
            .env("OUT", folder.path("out")),
    )
    .passed();

    let text = fs::read_to_string(folder.path("out")).unwrap();
    let (identifier, password) = text.split_once(' ').unwrap();
    Seen {
        identifier: identifier.to_owned(),
        password: password.to_owned(),
    }
}

pub(super) fn entries(caches: &Path) -> Vec<PathBuf> {
    let all = caches.join("peer-initdb").read_dir().unwrap();
    all.map(|it| it.unwrap().path())
        .filter(|it| it.is_dir())
        .collect()
}

#[peer_test(timetrap = "off")]
async fn runs_share_the_cache_until_it_is_damaged() -> peer::Result {
    installed("initdb", "postgresql");
    let folder = Folder::new();
    let caches = folder.path("");
    let rivals = std::thread::scope(|threads| {
        let runs = [(); 3].map(|()| threads.spawn(|| run_with(&caches)));
        runs.map(|run| run.join().unwrap())
    });

    let later = run_with(&caches);
    let [entry] = &entries(&caches)[..] else {
        panic!("the cache has not exactly one entry");
    };
    assert!(rivals.iter().any(|it| it.identifier == later.identifier));
    assert!(rivals.iter().all(|it| it.password != later.password));
    assert_ne!(fs::read_to_string(entry.join("password"))?, later.password);

    fs::write(entry.join("data/global/pg_control"), [0; 8192])?;
    let rebuilt = run_with(&caches).identifier;
    assert_ne!(rebuilt, later.identifier);
    assert_eq!(run_with(&caches).identifier, rebuilt);
    Ok(())
}
