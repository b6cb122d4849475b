//! Searches for the fewest losses with which a recovery still fails.

use std::collections::HashSet;

use peer_disk::crash::{Loss, Snapshot};

/// Shrinks `losses` until the recovery passes without any one of them. `fails` returns `None` to
/// end the search early, and this function then returns `None`, too.
pub(super) async fn shrink(
    snapshot: &Snapshot,
    losses: &mut Vec<Loss>,
    mut fails: impl AsyncFnMut(&[Loss]) -> Option<bool>,
) -> Option<()> {
    let mut tried = HashSet::from([losses.clone()]);
    'shrinking: loop {
        for candidate in
            candidates(snapshot, &losses.clone()).map(|candidate| snapshot.effective(candidate))
        {
            if tried.insert(candidate.clone()) && fails(&candidate).await? {
                *losses = candidate;
                continue 'shrinking;
            }
        }
        return Some(());
    }
}

/// Splits the losses into ever smaller parts, and returns each part alone and the losses without
/// it. Last come the losses with an append that is cut less short.
fn candidates(snapshot: &Snapshot, losses: &[Loss]) -> impl Iterator<Item = Vec<Loss>> {
    let sizes = std::iter::successors(Some(losses.len().max(1)), |size| {
        (*size > 1).then(|| size.div_ceil(2))
    });
    let fewer = sizes.flat_map(move |size| {
        let without =
            move |at: usize| [&losses[..at], &losses[losses.len().min(at + size)..]].concat();
        losses
            .chunks(size)
            .map(Vec::from)
            .chain((0..losses.len()).step_by(size).map(without))
    });
    let milder = |at: usize| {
        Some(
            [
                &losses[..at],
                &[snapshot.mildest(losses[at])?],
                &losses[at + 1..],
            ]
            .concat(),
        )
    };
    fewer.chain((0..losses.len()).filter_map(milder))
}

#[cfg(test)]
mod tests {
    use peer_base::util::threads::block_on;

    use super::*;
    use crate::exploration::plan::tests::overwritten;

    #[test]
    fn only_the_pages_that_matter_stay_lost() {
        let snapshot = overwritten(200);
        for pages in [&[][..], &[77], &[3, 190], &[10, 11, 120]] {
            let needed: Vec<_> = pages
                .iter()
                .map(|&page| Loss::Page { file: 0, page })
                .collect();
            let (mut losses, mut checks) = (snapshot.unsynced().collect(), 0);
            let fails = async |losses: &[Loss]| {
                checks += 1;
                Some(needed.iter().all(|loss| losses.contains(loss)))
            };
            assert_eq!(block_on(shrink(&snapshot, &mut losses, fails)), Some(()));
            assert!(
                losses == needed && checks < 200,
                "{losses:?} after {checks} checks"
            );
        }
    }
}
