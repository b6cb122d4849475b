//! The file format of a saved history: a version line, followed by the operations as MessagePack with named fields.

use std::io::{Error, ErrorKind, Result};

use serde::Deserialize;

use super::checker::{Checker, Op};

const MAGIC: &[u8] = b"peer history ";
const VERSION: &[u8] = b"1\n";
/// The maximum nesting depth of values. Deeper nesting could overflow the stack in an unoptimized build.
const DEPTH: usize = 64;

/// Returns the bytes of a saved history. Fails if [`decode`] would not return the same requests and replies.
pub fn encode<C: Checker>(operations: &[Op<C>]) -> Result<Vec<u8>> {
    let mut bytes = [MAGIC, VERSION].concat();
    rmp_serde::encode::write_named(&mut bytes, operations).map_err(Error::other)?;
    // Check that the operations survive a round trip. MessagePack writes `Some(())` and `Some(None)` as `None`, which
    // would change the verdict.
    let differs = |(one, other): &(&Op<C>, Op<C>)| one.input != other.input || one.output() != other.output();
    if let Some((operation, _)) = operations.iter().zip(decode::<C>(&bytes)?).find(differs) {
        let operation = C::describe(&operation.input, operation.output());
        return Err(Error::other(format!(
            "`{operation}` would be loaded back as another operation if the history were saved; use an enum as the \
             type of the operation's values"
        )));
    }
    Ok(bytes)
}

/// Reads a saved history. Fails with [`ErrorKind::InvalidData`] if the bytes are not a valid history for `C`.
pub fn decode<C: Checker>(bytes: &[u8]) -> Result<Vec<Op<C>>> {
    let invalid = |why: &str| Error::new(ErrorKind::InvalidData, why);
    let rest =
        bytes.strip_prefix(MAGIC).ok_or_else(|| invalid("the file is not a saved history like `history.bin`"))?;
    let rest = rest
        .strip_prefix(VERSION)
        .ok_or_else(|| invalid("the history file's format version is not 1; update `peer`"))?;
    let mut decoder = rmp_serde::Deserializer::from_read_ref(rest);
    decoder.set_max_depth(DEPTH);
    let operations = Vec::<Op<C>>::deserialize(&mut decoder).map_err(|error| {
        invalid(&format!("the history file is damaged, or was saved with another checker: {error}"))
    })?;
    let is_possible =
        |operation: &Op<C>| operation.begin <= operation.end && u32::try_from(operation.end.as_secs()).is_ok();
    if !operations.iter().all(is_possible) || !operations.is_sorted_by_key(|operation| operation.begin) {
        return Err(invalid("the history file is damaged: its times are out of order"));
    }
    Ok(operations)
}
