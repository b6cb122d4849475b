//! Hashes an encoded value, so that equal values can be recognized without their type.
//!
//! Two equal `HashMap`s or `HashSet`s write their contents in different orders. So the fingerprint
//! of a collection is the sum of those of its parts. A field is hashed together with its name, and
//! an entry with its key, so the fingerprint changes if two of them exchange their values.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

use super::error::Result;
use super::token::{MAX_DEPTH, TokenCursor, ValueToken, tag, too_deep_error};

/// Which order a fingerprint depends on. The order of a map's entries never counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    None,
    /// That of the fields of each struct.
    OfFields,
    /// That of the items of each sequence, and of the bytes of each string.
    OfItems,
}

/// Returns a hash of the value with which `bytes` begin.
pub(super) fn fingerprint(bytes: &[u8], order: Order) -> Result<u64> {
    hash_value(&mut TokenCursor { unread: bytes }, order, 0)
}

/// Hashes the next value. `depth` is the number of values that enclose it.
fn hash_value(input: &mut TokenCursor<'_>, order: Order, depth: usize) -> Result<u64> {
    if depth > MAX_DEPTH {
        return Err(too_deep_error());
    }

    let start = input.unread;
    let token = input.read_token()?;
    let token_bytes = &start[..start.len() - input.unread.len()];

    let is_ordered = match token {
        ValueToken::Struct { .. } => order == Order::OfFields,
        ValueToken::Seq(_) => order == Order::OfItems,
        // A type may write a `HashMap` as text or as bytes.
        ValueToken::Str(_) | ValueToken::Bytes(_) | ValueToken::ByteList(_)
            if order != Order::OfItems =>
        {
            return Ok(hash_in_any_order(token_bytes));
        }
        _ => false,
    };

    let mut sum = 0_u64;
    for position in 0..token.part_count() {
        let mut part = match token {
            ValueToken::Map(_) => hash_entry(input, order, depth + 1)?,
            ValueToken::Struct { .. } => hash_field(input, order, depth + 1)?,
            _ => hash_value(input, order, depth + 1)?,
        };
        if is_ordered {
            part = hash((position, part));
        }
        sum = sum.wrapping_add(part);
    }
    Ok(hash((token_bytes, sum)))
}

fn hash_entry(input: &mut TokenCursor<'_>, order: Order, depth: usize) -> Result<u64> {
    let key = hash_value(input, order, depth)?;
    let value = hash_value(input, order, depth)?;
    Ok(hash((key, value)))
}

fn hash_field(input: &mut TokenCursor<'_>, order: Order, depth: usize) -> Result<u64> {
    let name = input.read_str()?;
    if input.skip_placeholder() {
        return Ok(hash((name, tag::SKIPPED)));
    }
    let value = hash_value(input, order, depth)?;
    Ok(hash((name, value)))
}

/// Gives the same hash only to permutations of `bytes`, by adding a random number for each byte.
/// Sorting them would be slow for a large value in an unoptimized build.
fn hash_in_any_order(bytes: &[u8]) -> u64 {
    static NUMBERS: LazyLock<[u64; 256]> = LazyLock::new(|| std::array::from_fn(hash));

    let numbers = &*NUMBERS;
    let mut sum = 0_u64;
    for byte in bytes {
        sum = sum.wrapping_add(numbers[usize::from(*byte)]);
    }
    hash(sum)
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
