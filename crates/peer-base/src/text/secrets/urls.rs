//! Finds the passwords of the URLs in any text.
//!
//! A URL parser would not do: the text does not say where a URL ends, and a server often prints a
//! URL just because its password is not properly encoded.

use std::ops::Range;

use super::spelling::find_offsets;
use crate::os;

/// How many bytes of a URL are searched.
const MAX_URL_LENGTH: usize = 4 << 10;

/// What follows the scheme. Some JSON encoders escape slashes.
const SEPARATORS: [&str; 2] = ["://", r":\/\/"];

pub(super) struct LoginRanges {
    /// Empty if the password is in the query.
    pub(super) user: Range<usize>,
    pub(super) password: Range<usize>,
}

impl LoginRanges {
    fn shifted_by(self, offset: usize) -> Self {
        let shift = |range: Range<usize>| offset + range.start..offset + range.end;
        Self {
            user: shift(self.user),
            password: shift(self.password),
        }
    }
}

/// Returns where the URLs in `bytes` have passwords.
pub(super) fn find_logins(bytes: &[u8]) -> Vec<LoginRanges> {
    let mut logins = Vec::new();
    for separator in SEPARATORS {
        let offsets = find_offsets(bytes, separator);
        for (index, offset) in offsets.iter().enumerate() {
            let start = offset + separator.len();
            let rest = match offsets.get(index + 1) {
                Some(next) => before_next_url(&bytes[start..*next]),
                None => &bytes[start..],
            };
            let url = first_word(&rest[..rest.len().min(MAX_URL_LENGTH)]);

            if let Some(login) = login_before_host(url) {
                logins.push(login.shifted_by(start));
            }
            for login in logins_in_query(url) {
                logins.push(login.shifted_by(start));
            }
        }
    }
    logins
}

/// Takes the text between the `://` of two URLs, and removes the scheme of the second one from its
/// end. It also removes an `@` before that scheme, as in `1@tcp://a:1,2@tcp://b:1`, which would
/// look like the end of a password.
fn before_next_url(bytes: &[u8]) -> &[u8] {
    let scheme = bytes
        .iter()
        .rev()
        .take_while(|byte| byte.is_ascii_alphanumeric());
    let rest = &bytes[..bytes.len() - scheme.count()];
    rest.strip_suffix(b"@").unwrap_or(rest)
}

/// Returns the text before the first space, control character or invalid byte.
fn first_word(bytes: &[u8]) -> &[u8] {
    let word = take_until(bytes, |byte| byte <= b' ');
    match str::from_utf8(word) {
        Ok(_) => word,
        Err(error) => &word[..error.valid_up_to()],
    }
}

/// Returns the bytes before the first one that `is_end` accepts. A log may have a million URLs, and
/// without optimization an iterator is several times slower than this loop.
fn take_until(bytes: &[u8], is_end: fn(u8) -> bool) -> &[u8] {
    let mut length = 0;
    while length < bytes.len() && !is_end(bytes[length]) {
        length += 1;
    }
    &bytes[..length]
}

/// Whether this character ends a URL in a quotation.
fn is_quote(byte: u8) -> bool {
    matches!(byte, b'"' | b'\'' | b'`' | b'\\')
}

/// Finds `user:password@` in a URL without its scheme.
fn login_before_host(url: &[u8]) -> Option<LoginRanges> {
    let user = take_until(url, |byte| {
        matches!(byte, b':' | b'/' | b'?' | b'#' | b'[') || is_quote(byte)
    });
    let after_colon = url[user.len()..].strip_prefix(b":")?;

    // If only digits follow the colon, the URL begins with `host:port`.
    let port = take_until(after_colon, |byte| {
        matches!(byte, b'/' | b'?' | b'#') || is_quote(byte)
    });
    if !port.is_empty() && port.iter().all(u8::is_ascii_digit) {
        return None;
    }

    // The password may contain `/` and `@` without their encoding. So it ends at the last `@`
    // before the end of the host.
    let first_at_sign = os::find_bytes(after_colon, b"@")?;
    if os::find_bytes(&after_colon[..first_at_sign], br#"":""#).is_some() {
        // That `@` is in a later field of a JSON object.
        return None;
    }
    let until_end_of_host = take_until(&after_colon[first_at_sign..], |byte| {
        matches!(byte, b'/' | b'?' | b',') || is_quote(byte)
    });
    let last_at_sign = first_at_sign + until_end_of_host.iter().rposition(|byte| *byte == b'@')?;

    let start = user.len() + 1;
    Some(LoginRanges {
        user: 0..user.len(),
        password: start..start + last_at_sign,
    })
}

/// Finds the values of parameters such as `password` and `sslpassword`.
fn logins_in_query(url: &[u8]) -> Vec<LoginRanges> {
    const NAME: &[u8] = b"password";
    let mut logins = Vec::new();
    for equals_sign in find_offsets(url, "=") {
        let name_ending = &url[equals_sign.saturating_sub(NAME.len())..equals_sign];
        if name_ending.eq_ignore_ascii_case(NAME) {
            let start = equals_sign + 1;
            let value = take_until(&url[start..], |byte| byte == b'&' || is_quote(byte));
            logins.push(LoginRanges {
                user: 0..0,
                password: start..start + value.len(),
            });
        }
    }
    logins
}
