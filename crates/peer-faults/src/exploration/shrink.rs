//! Searches for the fewest losses with which a recovery still fails.
//!
//! The search is a form of delta debugging. It splits the losses into parts, and checks each part
//! alone, and then the losses without each part. The first candidate that fails replaces the
//! losses, and the search begins again. If none fails, it halves the size of the parts. No
//! candidate is checked twice.
//!
//! For example, a recovery fails if the pages `a` and `d` are both lost:
//!
//! ```text
//! losses   size of a part   candidates that pass   candidate that fails
//! abcd     4                no loss
//!          2                ab, cd
//!          1                a, b, c, d, bcd        acd
//! acd      2                ac
//!          1                                       ad
//! ad       all candidates have been checked, so this is the result
//! ```

use std::collections::HashSet;
use std::iter;

use peer_disk::crash::{Loss, Snapshot};

/// Removes losses, or makes them milder, as long as the recovery still fails. In the end, the
/// failure needs each loss that remains.
///
/// `still_fails` checks a candidate. It returns `None` to end the search early. This function then
/// returns `None` too, and `losses` has the best candidate so far.
pub(super) async fn shrink(
    snapshot: &Snapshot,
    losses: &mut Vec<Loss>,
    mut still_fails: impl AsyncFnMut(&[Loss]) -> Option<bool>,
) -> Option<()> {
    let mut tried = HashSet::from([losses.clone()]);

    'restart: loop {
        let current = losses.clone();
        let candidates = with_fewer_losses(&current).chain(with_milder_loss(snapshot, &current));
        for candidate in candidates {
            // One loss can hide another. Without the hidden ones, equal states compare as equal.
            let candidate = snapshot.effective_losses(candidate);
            let is_new = tried.insert(candidate.clone());
            if !is_new {
                continue;
            }

            let has_failed = still_fails(&candidate).await?;
            if has_failed {
                *losses = candidate;
                continue 'restart;
            }
        }
        return Some(());
    }
}

/// Splits the losses into ever smaller parts. For each size, returns each part alone, and then the
/// losses without each part.
///
/// ```text
/// size   each part alone   without each part
/// 3      abc               (nothing)
/// 2      ab, c             c, ab
/// 1      a, b, c           bc, ac, ab
/// ```
fn with_fewer_losses(losses: &[Loss]) -> impl Iterator<Item = Vec<Loss>> {
    let halve = |size: &usize| (*size > 1).then(|| size.div_ceil(2));
    let sizes = iter::successors(Some(losses.len().max(1)), halve);

    sizes.flat_map(move |size| {
        let parts = losses.chunks(size).map(Vec::from);
        let complements = (0..losses.len()).step_by(size).map(move |start| {
            let end = losses.len().min(start + size);
            [&losses[..start], &losses[end..]].concat()
        });
        parts.chain(complements)
    })
}

/// Returns a candidate for each loss that cuts an append short. In the candidate, that append loses
/// only its last page.
fn with_milder_loss(snapshot: &Snapshot, losses: &[Loss]) -> impl Iterator<Item = Vec<Loss>> {
    losses.iter().enumerate().filter_map(move |(index, loss)| {
        let milder = snapshot.mildest_length_loss(*loss)?;
        let mut candidate = losses.to_vec();
        candidate[index] = milder;
        Some(candidate)
    })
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
            let mut losses = snapshot.all_losses().collect();
            let mut checks = 0;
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
