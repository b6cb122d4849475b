//! Shuffles tests and groups. A seed gives the same order in every release of this crate.

/// Shuffles the items of the group `name` for one round. The order depends only on `seed`, `name`
/// and `round`.
pub(crate) fn shuffle<T>(items: &mut [T], seed: u64, name: &str, round: u32) {
    let mut state = fnv1a(seed, name, round);
    // A Fisher-Yates shuffle. It is implemented here because a dependency could change its
    // algorithm, which would change the order for a given seed.
    for last in (1..items.len()).rev() {
        let chosen = split_mix(&mut state) % (last as u64 + 1);
        items.swap(last, chosen as usize);
    }
}

/// Returns the next number of the generator SplitMix64, whose definition has these constants.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (*state ^ (*state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Hashes the arguments with FNV-1a. Unlike the standard library's hash, the result is the same in
/// every Rust release.
fn fnv1a(seed: u64, name: &str, round: u32) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;

    let bytes = seed
        .to_le_bytes()
        .into_iter()
        .chain(name.bytes())
        .chain(round.to_le_bytes());
    bytes.fold(OFFSET_BASIS, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(PRIME)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `PEER_SEED` promises a stable order. If this test fails, the seeds that users have saved no
    /// longer reproduce their orders.
    #[test]
    fn a_seed_repeats_its_order_in_every_release() {
        let mut items = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
        shuffle(&mut items, 1, "quick", 1);
        assert_eq!(items, [5, 4, 1, 7, 6, 3, 0, 9, 2, 8]);
    }
}
