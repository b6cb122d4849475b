//! Fuzzes the decoders of saved histories, schedules and crash states.

use std::time::Duration;

use peer_history::file;

use crate::exploration::saved::SavedState;
use crate::history::{Checker, History, KeyValue, Lists, Log, Registers, Set};
use crate::nemesis::file::parse;

/// Checks that every history that loads can also be verified and saved again.
pub fn histories(input: &[u8]) -> bool {
    let accepted = [
        check_history::<Registers<u64>>(input),
        check_history::<KeyValue>(input),
        check_history::<Set<u64>>(input),
        check_history::<Log<u64>>(input),
        check_history::<Lists>(input),
    ];
    accepted.contains(&true)
}

/// Returns whether `input` is a history of the checker `C`. If so, asserts that saving and loading
/// it does not change its verdict.
fn check_history<C: Checker>(input: &[u8]) -> bool {
    let Ok((operations, rules)) = file::decode::<C>(input) else {
        return false;
    };
    let reloaded = file::encode::<C>(&operations, rules)
        .and_then(|bytes| file::decode::<C>(&bytes))
        .expect("a saved history");

    // Only memory limits the search, because a time limit could give two different verdicts.
    let verdict = |(operations, rules)| {
        History::<C>::from_operations(operations, rules)
            .time_limit(Duration::MAX)
            .memory_limit(1 << 20)
            .verdict()
    };
    assert_eq!(verdict((operations, rules)), verdict(reloaded));
    true
}

/// Checks that a schedule is either rejected with a line number, or is unchanged by writing and
/// parsing it again.
pub fn schedules(input: &[u8]) -> bool {
    let read = parse(&String::from_utf8_lossy(input), |_| Ok(()));
    match &read {
        Ok(schedule) => assert_eq!(parse(&schedule.to_string(), |_| Ok(())), read),
        Err(why) => assert!(why.to_string().starts_with("line "), "{why}"),
    }
    read.is_ok()
}

/// Checks that a crash state that loads is unchanged by saving and loading it again.
pub fn crash_states(input: &[u8]) -> bool {
    let Ok(state) = SavedState::decode(input) else {
        return false;
    };
    let saved = state.encode().expect("a saved state");
    assert!(SavedState::decode(&saved).is_ok_and(|again| again.encode() == Ok(saved)));
    true
}

/// Returns one saved history for each checker.
#[cfg(test)]
pub(super) fn saved_histories() -> Vec<Vec<u8>> {
    let folder = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../tests/it/histories/pinned"
    );
    ["registers", "key_value", "set", "lists", "log"]
        .map(|name| std::fs::read(format!("{folder}/{name}.bin")).expect("a sample"))
        .into()
}
