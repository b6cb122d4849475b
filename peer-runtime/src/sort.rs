//! Sorts slices with one copy of std's algorithm. std compiles a copy for each closure, and users pay for each in their builds.

use std::cmp::Ordering;

/// Does what `sort_by_key` does: items with equal keys keep their order.
pub(crate) fn by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    let swaps = swaps(items.len(), &|one, other| key(&items[one]).cmp(&key(&items[other])));
    for (one, other) in swaps {
        items.swap(one, other);
    }
}

/// The swaps that sort `length` items.
fn swaps(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut sources: Vec<usize> = (0..length).collect();
    sources.sort_by(|one, other| compare(*one, *other));
    let mut swaps = Vec::new();
    // Follows each cycle of the permutation once. A finished place becomes its own source.
    for start in 0..length {
        let mut at = start;
        while sources[at] != start {
            swaps.push((at, sources[at]));
            at = std::mem::replace(&mut sources[at], at);
        }
        sources[at] = at;
    }
    swaps
}

#[cfg(test)]
mod tests {
    proptest::proptest! {
        #[test]
        fn the_order_is_that_of_std(mut items: Vec<u8>) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item % 16);
            super::by_key(&mut items, |item| item % 16);
            assert_eq!(items, expected);
        }
    }
}
