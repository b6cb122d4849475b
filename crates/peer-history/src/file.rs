//! The file format of a saved history: a version line, followed by MessagePack with named fields.
//!
//! Version 1 has the list of operations. Version 2 has that list and the options of the check, and
//! can mark operations as final. A history is saved in the first version that can express it.
//!
//! The format is not JSON, because serde-json-core cannot deserialize every type of a user.

use std::io::{Error, ErrorKind, Result};

use serde::{Deserialize, Serialize};

use super::checker::{Checker, Op};

const MAGIC: &[u8] = b"peer history ";
// The versions, with the line break that ends the first line of a file.
const VERSION_1: &[u8] = b"1\n";
const VERSION_2: &[u8] = b"2\n";

/// The maximum nesting depth of values. Deeper nesting could overflow the stack in an unoptimized
/// build.
const MAX_DEPTH: usize = 64;

/// The contents of a file in version 2.
#[derive(Serialize, Deserialize)]
struct Saved<R, L> {
    rules: R,
    operations: L,
}

/// Returns the bytes of a saved history. Fails if [`decode`] would not return the same requests and
/// replies.
pub fn encode<C: Checker>(operations: &[Op<C>], rules: C::Rules) -> Result<Vec<u8>> {
    let has_options = size_of::<C::Rules>() > 0;
    let needs_version_2 = has_options || operations.iter().any(|operation| operation.is_final);

    let bytes = if needs_version_2 {
        encode_file(VERSION_2, &Saved { rules, operations })?
    } else {
        encode_file(VERSION_1, operations)?
    };

    check_round_trip::<C>(operations, &bytes)?;
    Ok(bytes)
}

fn encode_file(version: &[u8], contents: &(impl Serialize + ?Sized)) -> Result<Vec<u8>> {
    let contents = rmp_serde::to_vec_named(contents).map_err(Error::other)?;
    Ok([MAGIC, version, &contents].concat())
}

/// Checks that `bytes` decode to the requests and replies of `operations`. MessagePack writes
/// `Some(())` and `Some(None)` as `None`, which would change the verdict.
fn check_round_trip<C: Checker>(operations: &[Op<C>], bytes: &[u8]) -> Result<()> {
    let (loaded_operations, _) = decode::<C>(bytes)?;
    for (saved, loaded) in operations.iter().zip(loaded_operations) {
        if saved.input != loaded.input || saved.output() != loaded.output() {
            let operation = C::describe(&saved.input, saved.output());
            return Err(Error::other(format!(
                "`{operation}` would be loaded back as another operation if the history were \
                 saved; use an enum as the type of the operation's values"
            )));
        }
    }
    Ok(())
}

/// Reads a saved history. Fails with [`ErrorKind::InvalidData`] if the bytes are not a valid
/// history for `C`.
pub fn decode<C: Checker>(bytes: &[u8]) -> Result<(Vec<Op<C>>, C::Rules)> {
    let after_magic = bytes
        .strip_prefix(MAGIC)
        .ok_or_else(|| invalid_data("the file is not a saved history like `history.bin`"))?;
    let (version, contents) = after_magic
        .split_at_checked(VERSION_1.len())
        .unwrap_or_default();

    let mut decoder = rmp_serde::Deserializer::from_read_ref(contents);
    decoder.set_max_depth(MAX_DEPTH);
    let saved = match version {
        VERSION_1 => Vec::<Op<C>>::deserialize(&mut decoder).map(|operations| Saved {
            rules: C::Rules::default(),
            operations,
        }),
        VERSION_2 => Saved::deserialize(&mut decoder),
        _ => {
            return Err(invalid_data(
                "the history file's format version is not 1 or 2; update `peer`",
            ));
        }
    };
    let Saved { rules, operations } = saved.map_err(|error| {
        invalid_data(&format!(
            "the history file is damaged, or was saved with another checker: {error}"
        ))
    })?;

    let is_sorted = operations.is_sorted_by_key(|operation| operation.begin);
    if !is_sorted || !operations.iter().all(has_possible_times::<C>) {
        return Err(invalid_data(
            "the history file is damaged: its times are out of order",
        ));
    }
    Ok((operations, rules))
}

/// Whether a recording could have these times. No test runs for 2³² seconds.
fn has_possible_times<C: Checker>(operation: &Op<C>) -> bool {
    operation.begin <= operation.end && u32::try_from(operation.end.as_secs()).is_ok()
}

fn invalid_data(message: &str) -> Error {
    Error::new(ErrorKind::InvalidData, message)
}
