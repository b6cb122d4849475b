//! Converts big integers. Erlang encodes one as a sign and as *digits*, which are the bytes of its
//! absolute value in little-endian order.

/// Returns the digits without the zeros at their most significant end.
pub(super) fn significant_digits(digits: &[u8]) -> &[u8] {
    let length = digits
        .iter()
        .rposition(|digit| *digit != 0)
        .map_or(0, |last| last + 1);
    &digits[..length]
}

/// Returns the absolute value, or `None` if there are more than 16 digits.
pub(super) fn to_u128(digits: &[u8]) -> Option<u128> {
    let mut bytes = [0; 16];
    bytes.get_mut(..digits.len())?.copy_from_slice(digits);
    Some(u128::from_le_bytes(bytes))
}

/// Returns the value with its sign, or `None` if it does not fit in an `i128`.
pub(super) fn to_i128(is_negative: bool, digits: &[u8]) -> Option<i128> {
    let magnitude = to_u128(digits)?;
    if is_negative {
        0_i128.checked_sub_unsigned(magnitude)
    } else {
        magnitude.try_into().ok()
    }
}
