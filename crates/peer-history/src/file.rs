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
/// The maximum nesting depth of values. Deeper nesting could overflow the stack in an unoptimized
/// build.
const DEPTH: usize = 64;

/// The contents of a file in version 2.
#[derive(Serialize, Deserialize)]
struct Saved<R, L> {
    rules: R,
    operations: L,
}

/// Returns the bytes of a saved history. Fails if [`decode`] would not return the same requests and
/// replies.
pub fn encode<C: Checker>(operations: &[Op<C>], rules: C::Rules) -> Result<Vec<u8>> {
    let (version, contents) =
        if size_of::<C::Rules>() == 0 && !operations.iter().any(|operation| operation.is_final) {
            (b"1\n", rmp_serde::to_vec_named(operations))
        } else {
            (
                b"2\n",
                rmp_serde::to_vec_named(&Saved { rules, operations }),
            )
        };
    let bytes = [MAGIC, version, &contents.map_err(Error::other)?].concat();
    // Check that the operations survive a round trip. MessagePack writes `Some(())` and
    // `Some(None)` as `None`, which would change the verdict.
    let differs =
        |(one, other): &(&Op<C>, Op<C>)| one.input != other.input || one.output() != other.output();
    if let Some((operation, _)) = operations.iter().zip(decode::<C>(&bytes)?.0).find(differs) {
        let operation = C::describe(&operation.input, operation.output());
        return Err(Error::other(format!(
            "`{operation}` would be loaded back as another operation if the history were saved; \
             use an enum as the type of the operation's values"
        )));
    }
    Ok(bytes)
}

/// Reads a saved history. Fails with [`ErrorKind::InvalidData`] if the bytes are not a valid
/// history for `C`.
pub fn decode<C: Checker>(bytes: &[u8]) -> Result<(Vec<Op<C>>, C::Rules)> {
    let invalid = |why: &str| Error::new(ErrorKind::InvalidData, why);
    let rest = bytes
        .strip_prefix(MAGIC)
        .ok_or_else(|| invalid("the file is not a saved history like `history.bin`"))?;
    let (version, contents) = rest.split_at_checked(2).unwrap_or_default();
    let mut decoder = rmp_serde::Deserializer::from_read_ref(contents);
    decoder.set_max_depth(DEPTH);
    let saved = match version {
        b"1\n" => Vec::<Op<C>>::deserialize(&mut decoder).map(|operations| Saved {
            rules: C::Rules::default(),
            operations,
        }),
        b"2\n" => Saved::deserialize(&mut decoder),
        _ => {
            return Err(invalid(
                "the history file's format version is not 1 or 2; update `peer`",
            ));
        }
    };
    let Saved { rules, operations } = saved.map_err(|error| {
        invalid(&format!(
            "the history file is damaged, or was saved with another checker: {error}"
        ))
    })?;
    let is_possible = |operation: &Op<C>| {
        operation.begin <= operation.end && u32::try_from(operation.end.as_secs()).is_ok()
    };
    if !operations.iter().all(is_possible)
        || !operations.is_sorted_by_key(|operation| operation.begin)
    {
        return Err(invalid(
            "the history file is damaged: its times are out of order",
        ));
    }
    Ok((operations, rules))
}
