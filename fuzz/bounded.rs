//! Runs the fuzz targets on a bounded number of inputs: the corpus, and mutations of it. These are
//! unit tests of each crate that has a module `fuzz`.

use std::cell::Cell;
use std::fs;
use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof};
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, TestRunner};

use super::{TARGETS, seeds};

/// The number of generated inputs per target. All targets together take a few seconds in an
/// unoptimised build.
const CASES: u32 = 1500;

/// Returns the seeds and the saved corpus of a target. Each input has a name for error messages.
fn kept(target: &str) -> Vec<(String, Vec<u8>)> {
    let mut corpora = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .map(|folder| folder.join("fuzz/corpus"));
    let folder = corpora
        .find(|corpus| corpus.is_dir())
        .expect("the corpus")
        .join(target);
    let mut inputs = Vec::new();
    for (index, seed) in seeds::of(target).into_iter().enumerate() {
        if std::env::var_os("SEEDS").is_some_and(|what| what == "write") {
            fs::write(folder.join(format!("seed-{index}")), &seed).expect("a seed");
        }
        inputs.push((format!("{target}, seed {index}"), seed));
    }
    for entry in fs::read_dir(&folder).expect("the corpus") {
        let path = entry.expect("an entry of the corpus").path();
        inputs.push((
            path.display().to_string(),
            fs::read(&path).expect("a kept input"),
        ));
    }
    inputs
}

#[test]
fn the_kept_corpus_holds() {
    for (name, target) in TARGETS {
        let good = kept(name).into_iter().filter(|(input, bytes)| {
            println!("{input}"); // shown if the target panics
            target(bytes)
        });
        assert!(good.count() > 0, "{name}: the decoder accepts none of them");
    }
}

#[test]
fn wire_never_panics() {
    for (name, target) in TARGETS {
        let kept = kept(name).into_iter().map(|(_, input)| input).collect();
        let good = Cell::new(0);
        // Proptest shrinks and prints any failing input. Add that input to the corpus.
        let mut runner = TestRunner::new(Config {
            cases: CASES,
            failure_persistence: None,
            ..Config::default()
        });
        let run = runner.run(&inputs(kept), |input| {
            good.set(good.get() + u32::from(target(&input)));
            Ok(())
        });
        run.unwrap_or_else(|problem| panic!("{name}: {problem}"));
        assert!(good.get() > 0, "{name}: the decoder accepts no input");
    }
}

/// Generates either random bytes, or one corpus input or a splice of two with a few bytes changed.
fn inputs(kept: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    // A splice almost never has the exact length that some formats require.
    let whole = select(kept.clone());
    let joined = (
        select(kept.clone()),
        any::<Index>(),
        select(kept),
        any::<Index>(),
    )
        .prop_map(|(one, to, other, from)| {
            let (to, from) = (to.index(one.len() + 1), from.index(other.len() + 1));
            [&one[..to], &other[from..]].concat()
        });
    let base = prop_oneof![1 => whole, 9 => joined];
    let changed =
        (base, vec((any::<Index>(), any::<u8>()), 0..4)).prop_map(|(mut input, changes)| {
            for (place, byte) in changes {
                if !input.is_empty() {
                    let place = place.index(input.len());
                    input[place] = byte;
                }
            }
            input
        });
    prop_oneof![1 => vec(any::<u8>(), 0..200), 4 => changed]
}
