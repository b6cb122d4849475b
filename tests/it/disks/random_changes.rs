//! Random and concurrent changes of names never cost a file what it has synced.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::thread;

use peer::prelude::*;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use support::DEADLINE;
use support::disks::shell::{list_files, power_off_and_list};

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

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().to_owned()
}

fn sync(path: impl AsRef<Path>) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns a path with up to three components. There are few names, so paths often meet.
fn random_path(random: &mut Xoshiro256PlusPlus) -> PathBuf {
    let mut path = PathBuf::new();
    for _ in 0..random.random_range(1..4) {
        path.push(["a", "b", "c"][random.random_range(0..3)]);
    }
    path
}

/// Makes a random change or sync. `synced` maps the first line of each file to its synced text.
fn random_step(
    step: u32,
    random: &mut Xoshiro256PlusPlus,
    synced: &mut BTreeMap<String, String>,
) -> io::Result<()> {
    let path = random_path(random);
    let other = random_path(random);
    match random.random_range(0..14) {
        0..3 => {
            let mut file = File::options().create(true).append(true).open(path)?;
            writeln!(file, "{step}")
        }
        3..5 => fs::create_dir(path),
        5..9 => fs::rename(path, other),
        9 => fs::hard_link(path, other),
        10 => fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)),
        11 => {
            let parent = Path::new(".").join(path.with_file_name("."));
            sync(parent)
        }
        _ => {
            sync(&path)?;
            let text = fs::read_to_string(path)?;
            synced.insert(first_line(&text), text);
            Ok(())
        }
    }
}

/// Takes many random steps. Returns the synced texts of the files that still exist.
#[remote]
fn take_random_steps(seed: u64) -> Vec<String> {
    let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut synced = BTreeMap::new();
    for step in 0..random.random_range(50..600) {
        // Many steps fail, since their paths are random.
        let _ = random_step(step, &mut random, &mut synced);
    }

    let existing = texts(Path::new("."));
    let first_lines: BTreeSet<_> = existing.iter().map(|text| first_line(text)).collect();
    synced.retain(|line, _| first_lines.contains(line));
    synced.into_values().collect()
}

async fn change_at_random(node: &Peer, seed: u64) -> peer::Result<Vec<String>> {
    let call = node.call(take_random_steps, (seed,));
    Ok(call.timeout(DEADLINE).await?)
}

/// Syncs `path` and everything below it.
#[remote]
fn sync_each(path: PathBuf) {
    sync(&path).unwrap();
    if let Ok(entries) = fs::read_dir(path) {
        for entry in entries {
            sync_each(entry.unwrap().path());
        }
    }
}

/// Makes the disk list so many names that it builds its index of the directory.
#[remote]
fn make_the_disk_index() -> peer::Result {
    fs::create_dir("many")?;
    for name in 0..200 {
        fs::write(format!("many/{name}"), "")?;
    }
    for _ in 0..30 {
        sync("many")?;
    }

    fs::remove_dir_all("many")?;
    Ok(sync(".")?)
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
        change_at_random(&node, seed).await?;
        node.call(sync_each, (".".into(),)).await?;
        let mut expected = list_files(&node.priv_dir()?);

        node.disk().fail_syncs().await?;
        change_at_random(&node, !seed).await?;

        let syncs_again = seed % 4 < 2;
        if syncs_again {
            node.disk().heal().await?;
            node.call(sync_each, (".".into(),)).await?;
            expected = list_files(&node.priv_dir()?);
        }

        assert_eq!(power_off_and_list(&node).await, expected, "seed {seed}");
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
async fn a_torn_power_loss_keeps_the_synced_bytes_of_each_file() -> peer::Result {
    for seed in seeds(12) {
        let node = start(seed).await?;
        let synced = change_at_random(&node, seed).await?;

        node.disk().tear(seed).await?;
        let loss = node.power_off().await?;

        let left = texts(&node.priv_dir()?);
        for text in &synced {
            let is_kept = left.iter().any(|file| file.starts_with(text));
            assert!(is_kept, "{text:?} is missing in {left:?}: {loss}");
        }
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
async fn a_file_that_exists_keeps_exactly_its_synced_bytes() -> peer::Result {
    let mut checked_files = 0;
    for seed in seeds(20) {
        let node = start(seed).await?;
        let synced = change_at_random(&node, seed).await?;
        node.power_off().await?;

        let left = texts(&node.priv_dir()?);
        for text in &synced {
            assert!(
                left.contains(text),
                "seed {seed}: {text:?} is missing in {left:?}"
            );
        }
        checked_files += synced.len();

        // After the restart, a power loss takes nothing from files that are all synced.
        node.restart().await?;
        change_at_random(&node, !seed).await?;
        node.call(sync_each, (".".into(),)).await?;
        let before = list_files(&node.priv_dir()?);
        let loss = node.power_off().await?;
        assert!(loss.files().is_empty(), "seed {seed}: {loss}");
        assert_eq!(list_files(&node.priv_dir()?), before, "seed {seed}");
    }
    assert!(checked_files > 0);
    Ok(())
}

fn repeat_in_a_thread(step: fn() -> io::Result<()>) {
    thread::spawn(move || {
        loop {
            step().unwrap();
        }
    });
}

/// Syncs directories while other threads move a file and a directory between them, and replace a
/// file. The text of each file is its first path.
#[remote]
fn race(syncs: u64) -> peer::Result {
    fs::create_dir_all("d/inner")?;
    fs::create_dir_all("e")?;
    for path in ["d/file", "d/inner/file", "e/state"] {
        fs::write(path, path)?;
    }
    sync_each(".".into());

    repeat_in_a_thread(|| {
        fs::rename("d/file", "e/file")?;
        fs::rename("e/file", "d/file")
    });
    repeat_in_a_thread(|| {
        fs::rename("d/inner", "e/inner")?;
        fs::rename("e/inner", "d/inner")
    });
    repeat_in_a_thread(|| {
        fs::write("d/new", "e/state")?;
        sync("d/new")?;
        fs::rename("d/new", "e/state")
    });

    for directory in ["d", "e"].iter().cycle().take(syncs as usize) {
        sync(directory)?;
    }
    Ok(())
}

#[peer_test(timetrap = "10m")]
async fn a_rename_beside_a_sync_is_atomic() -> peer::Result {
    for seed in seeds(5) {
        let node = start(seed).await?;
        node.call(race, (20 + seed % 20,)).timeout(DEADLINE).await?;

        let left = power_off_and_list(&node).await;
        for entry in ["file=d/file", "inner(file=d/inner/file)", "state=e/state"] {
            assert_eq!(left.matches(entry).count(), 1, "{entry} in {left}");
        }
    }
    Ok(())
}
