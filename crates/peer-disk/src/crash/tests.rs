//! Tests of crash states, against plain vectors of bytes.

use std::collections::BTreeSet;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::*;

/// An empty path means that the file has no name.
fn version(path: &str, bytes: &[u8]) -> FileVersion {
    let mut content = FileContent::default();
    content.set_length(bytes.len() as u64);
    for (page, bytes) in (0..).zip(bytes.chunks(PAGE_BYTES)) {
        content.write_page(page, bytes);
    }

    let mut paths = Vec::new();
    if !path.is_empty() {
        paths.push(path.into());
    }
    FileVersion { paths, content }
}

/// Takes the path and the bytes of the synced version, and those of the written version.
fn file(
    (synced_path, synced_bytes): (&str, &[u8]),
    (written_path, written_bytes): (&str, &[u8]),
) -> FileVersions {
    let attributes = FileAttributes {
        kind: FileKind::File,
        mode: 0o600,
        user: 0,
        group: 0,
        extended: Vec::new(),
    };
    FileVersions::new(
        attributes,
        version(synced_path, synced_bytes),
        version(written_path, written_bytes),
        None,
    )
}

/// A snapshot with the one file `db`, whose name is synced.
fn changed(synced: &[u8], written: &[u8]) -> Snapshot {
    Snapshot::new(vec![file(("db", synced), ("db", written))])
}

/// A file in which this many pages were overwritten without a sync.
fn overwritten(pages: usize) -> Snapshot {
    changed(&vec![1; pages * PAGE_BYTES], &vec![2; pages * PAGE_BYTES])
}

fn bytes(content: &FileContent) -> Vec<u8> {
    let page_count = content.length().div_ceil(PAGE_SIZE);
    let pages: Vec<&[u8]> = (0..page_count).map(|page| content.page(page)).collect();
    pages.concat()
}

/// The content of the file `db` in each planned state.
fn planned(snapshot: &Snapshot) -> Vec<Vec<u8>> {
    let mut contents = Vec::new();
    for recipe in Recipe::plan(snapshot, 1, 64) {
        let DiskState { entries } = snapshot.state_after(&recipe.losses(snapshot));
        let db = entries.iter().find(|entry| entry.paths == ["db"]).unwrap();
        contents.push(bytes(&db.content));
    }
    contents
}

#[test]
fn each_page_is_old_or_new_and_untouched_bytes_survive() {
    let mut random = Xoshiro256PlusPlus::seed_from_u64(1);
    for _ in 0..100 {
        let synced = vec![1; random.random_range(0..20_000)];
        let mut written = synced.clone();
        written.resize(random.random_range(1..20_000), random.random_range(0..3));
        for _ in 0..3 {
            let start = random.random_range(0..written.len());
            let end = written.len().min(start + random.random_range(0..5000));
            written[start..end].fill(random.random_range(0..4));
        }

        let mut old = synced.clone();
        old.resize(20_000, 0);
        let new = [&written, &old[written.len()..]].concat();

        let states = planned(&changed(&synced, &written));
        assert!(states[0] == synced && states[1] == written);
        assert_eq!(
            states.iter().collect::<BTreeSet<_>>().len(),
            states.len(),
            "a state is planned twice"
        );
        for state in states {
            assert!(
                state.len() == written.len()
                    || (synced.len()..=written.len().max(synced.len())).contains(&state.len())
            );
            for (at, page) in (0..).step_by(PAGE_BYTES).zip(state.chunks(PAGE_BYTES)) {
                assert!(old[at..].starts_with(page) || new[at..].starts_with(page));
            }
        }
    }
}

#[test]
fn few_changes_give_all_their_states() {
    assert_eq!(
        [0, 1, 3].map(|pages| planned(&overwritten(pages)).len()),
        [1, 2, 8]
    );
    let replaced = Snapshot::new(vec![
        file(("db", b"old"), ("", b"old")),
        file(("", b""), ("db", b"new")),
    ]);
    assert_eq!(planned(&replaced), [&b"old"[..], b"new", b"", b"\0\0\0"]);
}

#[test]
fn only_an_append_ends_between_its_two_lengths() {
    let lengths =
        |fill| BTreeSet::from_iter(planned(&changed(b"1", &[fill; 9000])).iter().map(Vec::len));
    assert_eq!(lengths(7), [1, 4096, 8192, 9000].into());
    assert_eq!(lengths(0), [1, 9000].into());
    assert!(
        planned(&changed(b"", &[7; 16_384]))
            .iter()
            .all(|state| state.len() % 16_384 == 0)
    );
}

#[test]
fn a_truncation_clears_the_bytes_beyond_it_in_one_copy_only() {
    let original = version("", &vec![1; 3 << 20]).content;
    let mut copy = original.clone();
    copy.set_length(5000);
    copy.set_length(2 << 20);
    assert!(bytes(&copy) == [vec![1; 5000], vec![0; (2 << 20) - 5000]].concat());
    assert_eq!(
        (copy.memory_size(), original.memory_size()),
        (2 * PAGE_SIZE, 3 << 20)
    );
    assert_eq!(copy.pages_changed_since(&original), Vec::from_iter(1..512));
}

/// Users save seeds to reproduce failures. If this test fails, fix the code instead of the expected
/// text.
#[test]
fn a_seed_gives_the_same_tear_in_every_release() {
    let files = vec![
        file(("db", &[1; 40_000]), ("db", &[2; 30_000])),
        file(("new", b"1"), ("log", &[3; 20_000])),
    ];
    let snapshot = Snapshot::new(files);
    let text: String = (1..5)
        .map(|seed| {
            CrashDescription::new(&snapshot, &Recipe::Seeded(seed).losses(&snapshot)).to_string()
        })
        .collect();
    let pinned = r#"
  "db" lost pages 0, 4-5; kept pages 1-3, 6-7; kept its truncation from 40000 to 30000 bytes
  "log" lost pages 1-4; kept page 0; lost its growth from 1 to 20000 bytes
  kept the rename of "new" to "log"
  "db" lost page 5; kept pages 0-4, 6-7; lost its truncation from 40000 to 30000 bytes
  "new" lost pages 2-4; kept pages 0-1; kept its growth from 1 to 20000 bytes
  lost the rename of "new" to "log"
  "db" lost pages 0, 6-7; kept pages 1-5; lost its truncation from 40000 to 30000 bytes
  "log" lost pages 0-1, 3-4; kept page 2; kept its growth from 1 to 20000 bytes
  kept the rename of "new" to "log"
  "db" lost pages 0-7; lost its truncation from 40000 to 30000 bytes
  "log" lost pages 1-4; kept page 0; ends at byte 4096, in the middle of its growth from 1 to 20000 bytes
  kept the rename of "new" to "log""#;
    assert!(text == pinned, "{text}");
}

#[test]
fn seeds_choose_the_length_and_the_page_independently() {
    let snapshot = changed(b"1", b"12");
    let states: Vec<_> = (0..1000)
        .map(|seed| bytes(&snapshot.content_after(0, &Recipe::Seeded(seed).losses(&snapshot))))
        .collect();
    let counts = [&b"1"[..], b"1\0", b"12"]
        .map(|state| states.iter().filter(|found| *found == state).count());
    assert!(
        matches!(counts, [450..550, 200..300, 200..300]),
        "{counts:?}"
    );
}
