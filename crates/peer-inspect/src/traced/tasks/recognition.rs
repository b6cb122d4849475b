//! Detects the private names of libraries that an executable should have, but lacks.
//!
//! Each private name is implied by a public one. If an executable has the public name without the
//! private one, the report says that it does not recognise the library.

use peer_base::diag::libraries::{
    EvidenceLoss, OuterTypes, TypeContainment, UnrecognisedItem, h2, hyper, tokio,
};

use super::library::{is_any, of_function};
use super::types::{Type, Types};

/// Returns the functions that are missing from an executable with these symbols of tokio. A program
/// that only calls `block_on` has no tasks, and needs none of them.
pub(super) fn missing_functions(symbols: &[(u64, &[u8])]) -> Vec<UnrecognisedItem> {
    let has = |path: &str| {
        symbols
            .iter()
            .any(|(_, symbol)| symbol.starts_with(path.as_bytes()))
    };
    if !has(tokio::POLL_SYMBOL) && !tokio::SPAWN_SYMBOLS.into_iter().any(has) {
        return Vec::new();
    }
    tokio::REQUIRED_TASK_SYMBOLS
        .into_iter()
        .filter(|(path, _)| !has(path))
        .map(|(_, missing)| missing)
        .collect()
}

/// Records in `types` the private names that the type `of` implies, but that the executable lacks.
pub(super) fn check_type(types: &mut Types, of: &'static Type) {
    // Most types belong to none of these libraries, and this test is much faster than the patterns.
    let Some((library @ (tokio::CRATE | hyper::CRATE | h2::CRATE), _)) = of.path.split_once("::")
    else {
        return;
    };
    let all = [tokio::CONTAINMENTS, hyper::CONTAINMENTS, h2::CONTAINMENTS]
        .into_iter()
        .flatten();
    for TypeContainment { outer, inner } in all.filter(|it| it.inner.path.starts_with(library)) {
        let is_outer = match *outer {
            OuterTypes::Named(patterns) => is_any(patterns, &of.path),
            OuterTypes::WithField(path) => of
                .members
                .iter()
                .any(|field| types.get(field.of).path == path),
        };
        if is_outer && types.find((0, of), &|it| it.path == inner.path).is_none() {
            types.unrecognised.insert(*inner);
        }
    }
    if of.is_async()
        && is_any(tokio::ACQUIRING_FUTURES, &of.path)
        && of_function(&of.path).is_none()
    {
        types.unrecognised.insert(UnrecognisedItem {
            loss: EvidenceLoss::Waits,
            path: tokio::SYNC_MODULE.trim_end_matches(':'),
        });
    }
    if is_any(&tokio::SPLIT_HALVES, &of.path) && types.behind(of, tokio::SPLIT_SHARED).is_none() {
        types.unrecognised.insert(UnrecognisedItem {
            loss: EvidenceLoss::Waits,
            path: tokio::SPLIT_SHARED,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(symbols: &[&str]) -> Vec<&'static str> {
        let symbols: Vec<_> = symbols
            .iter()
            .map(|symbol| (0, symbol.as_bytes()))
            .collect();
        missing_functions(&symbols)
            .iter()
            .map(|missing| missing.path)
            .collect()
    }

    #[test]
    fn only_a_program_that_spawns_needs_the_functions_of_tasks() {
        let scheduler = "7runtime9scheduler14current_thread";
        assert!(missing(&[]).is_empty());
        assert!(missing(&[scheduler, "7process7Command5spawn"]).is_empty());
        assert!(missing(&[scheduler, "4task5spawn5spawn", tokio::POLL_SYMBOL]).is_empty());
        assert_eq!(
            missing(&[scheduler, "4task5spawn5spawn"]),
            ["tokio::runtime::task::raw::poll"]
        );
        assert_eq!(
            missing(&[tokio::POLL_SYMBOL]),
            ["tokio::runtime::scheduler"]
        );
    }
}
