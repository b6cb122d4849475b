//! Random and concurrent changes of names never cost a file what it has synced.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use peer::prelude::*;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use support::DEADLINE;
use support::disks::shell::list_files;

use crate::disks::rounds::seeds;

/// The texts of all files below `path`. Each begins with a line that identifies its file.
fn texts(path: &Path) -> Vec<String> {
    match fs::read_dir(path) {
        Ok(entries) => entries
            .flat_map(|entry| texts(&entry.unwrap().path()))
            .collect(),
        Err(_) => vec![fs::read_to_string(path).unwrap()],
    }
}

fn identity(text: &str) -> String {
    text.lines().next().unwrap_or_default().to_owned()
}

fn sync(path: impl AsRef<Path>) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns the synced texts of the files that still exist.
#[remote]
fn shuffle(seed: u64) -> Vec<String> {
    let (mut random, mut synced) = (Xoshiro256PlusPlus::seed_from_u64(seed), BTreeMap::new());
    for step in 0..random.random_range(50..600) {
        let [path, other]: [PathBuf; 2] = std::array::from_fn(|_| {
            (0..random.random_range(1..4))
                .map(|_| ["a", "b", "c"][random.random_range(0..3)])
                .collect()
        });
        // Many steps fail, since their paths are random.
        let _ = match random.random_range(0..14) {
            0..3 => File::options()
                .create(true)
                .append(true)
                .open(path)
                .and_then(|mut file| writeln!(file, "{step}")),
            3..5 => fs::create_dir(path),
            5..9 => fs::rename(path, other),
            9 => fs::hard_link(path, other),
            10 => fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)),
            11 => sync(Path::new(".").join(path.with_file_name("."))),
            _ => sync(&path)
                .and(fs::read_to_string(path))
                .map(|text| drop(synced.insert(identity(&text), text))),
        };
    }
    texts(".".as_ref())
        .iter()
        .filter_map(|text| synced.remove(&identity(text)))
        .collect()
}

#[remote]
fn sync_each(path: PathBuf) {
    sync(&path).unwrap();
    fs::read_dir(path)
        .into_iter()
        .flatten()
        .for_each(|entry| sync_each(entry.unwrap().path()));
}

/// Makes the disk list so many names that it builds its index of the directory.
#[remote]
fn make_the_disk_index() -> peer::Result {
    fs::create_dir("many")?;
    (0..200).try_for_each(|name| fs::write(format!("many/{name}"), ""))?;
    (0..30).try_for_each(|_| sync("many"))?;
    Ok(fs::remove_dir_all("many").and(sync("."))?)
}

/// With every other seed, the disk uses its index. With every fourth, it also takes the changed
/// names from it.
async fn start(seed: u64) -> peer::Result<Peer> {
    let node = ct_peer!({ disk: true, incremental_syncs: seed % 4 == 1 }).await?;
    if seed % 2 == 1 {
        node.call(make_the_disk_index, ()).timeout(DEADLINE).await?;
    }
    Ok(node)
}

#[peer_test(timetrap = "10m")]
async fn failed_syncs_change_nothing_and_later_syncs_save_everything() -> peer::Result {
    for seed in seeds(12) {
        let node = start(seed).await?;
        node.call(shuffle, (seed,)).timeout(DEADLINE).await?;
        node.call(sync_each, (".".into(),)).await?;
        let mut expected = list_files(&node.priv_dir()?);
        node.disk().fail_syncs().await?;
        node.call(shuffle, (!seed,)).timeout(DEADLINE).await?;
        if seed % 4 < 2 {
            node.disk().heal().await?;
            node.call(sync_each, (".".into(),)).await?;
            expected = list_files(&node.priv_dir()?);
        }
        node.power_off().await?;
        assert_eq!(list_files(&node.priv_dir()?), expected, "seed {seed}");
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
async fn a_torn_power_loss_keeps_the_synced_bytes_of_each_file() -> peer::Result {
    for seed in seeds(12) {
        let node = start(seed).await?;
        let synced = node.call(shuffle, (seed,)).timeout(DEADLINE).await?;
        node.disk().tear(seed).await?;
        let (loss, left) = (node.power_off().await?, texts(&node.priv_dir()?));
        assert!(
            synced
                .iter()
                .all(|text| left.iter().any(|it| it.starts_with(text))),
            "{synced:?} became {left:?}: {loss}"
        );
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
async fn a_file_that_exists_keeps_exactly_its_synced_bytes() -> peer::Result {
    let mut checked = 0;
    for seed in seeds(20) {
        let node = start(seed).await?;
        let synced = node.call(shuffle, (seed,)).timeout(DEADLINE).await?;
        node.power_off().await?;
        let left = texts(&node.priv_dir()?);
        assert!(
            synced.iter().all(|text| left.contains(text)),
            "seed {seed}: {synced:?} became {left:?}"
        );
        checked += synced.len();

        node.restart().await?;
        node.call(shuffle, (!seed,)).timeout(DEADLINE).await?;
        node.call(sync_each, (".".into(),)).await?;
        let before = list_files(&node.priv_dir()?);
        let loss = node.power_off().await?;
        assert!(
            loss.files().is_empty() && list_files(&node.priv_dir()?) == before,
            "seed {seed}: {loss}"
        );
    }
    assert!(checked > 0);
    Ok(())
}

/// Syncs directories while other threads move a file and a directory between them, and replace a
/// file.
#[remote]
fn race(syncs: u64) -> peer::Result {
    fn repeat(step: fn() -> io::Result<()>) {
        std::thread::spawn(move || std::iter::repeat_with(step).for_each(Result::unwrap));
    }
    ["d/inner", "e"].iter().try_for_each(fs::create_dir_all)?;
    ["d/file", "d/inner/file", "e/state"]
        .iter()
        .try_for_each(|path| fs::write(path, path))?;
    sync_each(".".into());
    repeat(|| fs::rename("d/file", "e/file").and(fs::rename("e/file", "d/file")));
    repeat(|| fs::rename("d/inner", "e/inner").and(fs::rename("e/inner", "d/inner")));
    repeat(|| {
        fs::write("d/new", "e/state")
            .and(sync("d/new"))
            .and(fs::rename("d/new", "e/state"))
    });
    Ok(["d", "e"]
        .iter()
        .cycle()
        .take(syncs as usize)
        .try_for_each(sync)?)
}

#[peer_test(timetrap = "10m")]
async fn a_rename_beside_a_sync_is_atomic() -> peer::Result {
    for seed in seeds(5) {
        let node = start(seed).await?;
        node.call(race, (20 + seed % 20,)).timeout(DEADLINE).await?;
        node.power_off().await?;
        let left = list_files(&node.priv_dir()?);
        let counts = ["file=d/file", "inner(file=d/inner/file)", "state=e/state"]
            .map(|part| left.matches(part).count());
        assert_eq!(counts, [1, 1, 1], "{left}");
    }
    Ok(())
}
