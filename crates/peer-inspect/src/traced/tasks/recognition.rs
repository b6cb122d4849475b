//! Detects the private names of libraries that an executable should have, but lacks.
//!
//! Each private name is implied by a public one. If an executable has the public name without the
//! private one, the report says that it does not recognise the library.

use peer_base::diag::libraries::{
    EvidenceLoss, OuterTypes, TypeContainment, UnrecognisedItem, h2, hyper, tokio,
};

use super::library::{matches_any, wait_kind_of_function};
use super::types::{Part, Type, Types};

/// Returns the functions that are missing from an executable with these symbols of tokio. A program
/// that only calls `block_on` has no tasks, and needs none of them.
pub(super) fn missing_functions(symbols: &[(u64, &[u8])]) -> Vec<UnrecognisedItem> {
    let has_symbol = |prefix: &str| {
        symbols
            .iter()
            .any(|(_, symbol)| symbol.starts_with(prefix.as_bytes()))
    };
    let has_tasks =
        has_symbol(tokio::POLL_SYMBOL) || tokio::SPAWN_SYMBOLS.into_iter().any(has_symbol);
    if !has_tasks {
        return Vec::new();
    }

    tokio::REQUIRED_TASK_SYMBOLS
        .into_iter()
        .filter(|(prefix, _)| !has_symbol(prefix))
        .map(|(_, missing)| missing)
        .collect()
}

/// Records in `types` the private names that the type `ty` implies, but that the executable lacks.
pub(super) fn check_type(types: &mut Types, ty: &'static Type) {
    // Most types belong to none of these libraries, and this test is much faster than the patterns.
    let Some((library @ (tokio::CRATE | hyper::CRATE | h2::CRATE), _)) = ty.path.split_once("::")
    else {
        return;
    };

    let containments = [tokio::CONTAINMENTS, hyper::CONTAINMENTS, h2::CONTAINMENTS];
    for containment in containments.into_iter().flatten() {
        if containment.inner.path.starts_with(library) {
            check_containment(types, ty, containment);
        }
    }

    // Each function that acquires a semaphore must be known as a lock, a permit or a channel.
    if ty.is_async()
        && matches_any(tokio::ACQUIRING_FUTURES, &ty.path)
        && wait_kind_of_function(&ty.path).is_none()
    {
        types.unrecognised.insert(UnrecognisedItem {
            loss: EvidenceLoss::Waits,
            path: tokio::SYNC_MODULE.trim_end_matches(':'),
        });
    }

    // Each half of a split stream must point to the state that both share.
    if matches_any(&tokio::SPLIT_HALVES, &ty.path)
        && types.find_pointee(ty, tokio::SPLIT_SHARED).is_none()
    {
        types.unrecognised.insert(UnrecognisedItem {
            loss: EvidenceLoss::Waits,
            path: tokio::SPLIT_SHARED,
        });
    }
}

/// Records the inner type of a containment as unrecognised if `ty` should contain it, but does not.
fn check_containment(types: &mut Types, ty: &'static Type, containment: &TypeContainment) {
    let should_contain = match containment.outer {
        OuterTypes::Named(patterns) => matches_any(patterns, &ty.path),
        OuterTypes::WithField(path) => ty
            .members
            .iter()
            .any(|field| types.get(field.type_id).path == path),
    };
    if !should_contain {
        return;
    }

    let inner = types.find_part(Part::whole(ty), &|part| part.path == containment.inner.path);
    if inner.is_none() {
        types.unrecognised.insert(containment.inner);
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
