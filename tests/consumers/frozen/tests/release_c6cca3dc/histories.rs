//! `Isolation::StrongSnapshot`. c6cca3dc saved the files in `stored/histories` from the operations of these tests. Together,
//! their verdicts fit no other level.

use peer::history::{History, Isolation, Lists, Step, Verdict};
use peer::peer_test;

use crate::support::stored;

fn read(key: &str) -> Step {
    Step::Read(key.to_owned())
}

fn append(key: &str, value: u64) -> Step {
    Step::Append(key.to_owned(), value)
}

/// Returns `history`, and that of the stored file, which must have the same operations.
fn and_stored(history: History<Lists>, name: &str) -> peer::Result<[History<Lists>; 2]> {
    let both = [history, History::load(stored("histories").join(name))?];
    let [new, old] = both.each_ref().map(|history| {
        Vec::from_iter(history.operations().iter().map(|it| (it.client, it.input.clone(), it.output().cloned())))
    });
    assert_eq!(new, old);
    Ok(both)
}

#[peer_test]
fn write_skew_is_valid() -> peer::Result {
    let history = History::<Lists>::new().isolation(Isolation::StrongSnapshot);
    let first = history.client(0).invoke("", vec![read("x"), append("y", 1)]);
    history.client(1).invoke("", vec![read("y"), append("x", 2)]).ok(vec![vec![]]);
    first.ok(vec![vec![]]);
    history.client(2).invoke("", vec![read("x"), read("y")]).ok(vec![vec![2], vec![1]]);
    for history in and_stored(history, "write_skew.bin")? {
        assert_eq!(history.verdict(), Verdict::Valid);
        assert!(matches!(history.isolation(Isolation::Serializable).verdict(), Verdict::Invalid(_)));
    }
    Ok(())
}

#[peer_test]
fn a_stale_read_is_invalid() -> peer::Result {
    let history = History::<Lists>::new().isolation(Isolation::StrongSnapshot);
    history.client(0).invoke("", vec![append("x", 1)]).ok(vec![]);
    history.client(1).invoke("", vec![read("x")]).ok(vec![vec![1]]);
    history.client(2).invoke("", vec![read("x")]).ok(vec![vec![]]);
    for history in and_stored(history, "stale_read.bin")? {
        assert!(matches!(history.verdict(), Verdict::Invalid(_)));
        assert_eq!(history.isolation(Isolation::Snapshot).verdict(), Verdict::Valid);
    }
    Ok(())
}

#[peer_test]
fn the_levels_keep_their_order() {
    use Isolation::*;
    assert!([ReadCommitted, Snapshot, StrongSnapshot, Serializable, StrictSerializable].is_sorted_by(|a, b| a < b));
}
