//! Helps to decode UTF-8 that arrives in pieces.

/// Returns the length of `bytes` without an incomplete character at their end. Invalid bytes count
/// as complete, because no later byte can repair them.
pub fn complete_length(bytes: &[u8]) -> usize {
    let Some(last_chunk) = bytes.utf8_chunks().last() else {
        return 0;
    };

    let tail = last_chunk.invalid();
    match std::str::from_utf8(tail) {
        // An error without a length means that the bytes end within a character.
        Err(error) if error.error_len().is_none() => bytes.len() - tail.len(),
        _ => bytes.len(),
    }
}
