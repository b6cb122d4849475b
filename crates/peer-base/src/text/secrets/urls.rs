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

pub(super) fn find_logins(bytes: &[u8]) -> Vec<LoginRanges> {
    let mut all = Vec::new();
    for separator in SEPARATORS {
        let urls = find_offsets(bytes, separator);
        for (index, at) in urls.iter().enumerate() {
            let start = at + separator.len();
            let rest = match urls.get(index + 1) {
                Some(next) => before_next_url(&bytes[start..*next]),
                None => &bytes[start..],
            };
            let url = first_word(&rest[..rest.len().min(MAX_URL_LENGTH)]);

            let in_bytes = |range: Range<usize>| start + range.start..start + range.end;
            for login in login_before_host(url)
                .into_iter()
                .chain(logins_in_query(url))
            {
                all.push(LoginRanges {
                    user: in_bytes(login.user),
                    password: in_bytes(login.password),
                });
            }
        }
    }
    all
}

/// Removes the scheme of the next URL, and its `@` in a list such as `1@tcp://a:1,2@tcp://b:1`.
fn before_next_url(bytes: &[u8]) -> &[u8] {
    let scheme = bytes
        .iter()
        .rev()
        .take_while(|it| it.is_ascii_alphanumeric());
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
    let user = take_until(url, |it| {
        matches!(it, b':' | b'/' | b'?' | b'#' | b'[') || is_quote(it)
    });
    let rest = url[user.len()..].strip_prefix(b":")?;
    let port = take_until(rest, |it| matches!(it, b'/' | b'?' | b'#') || is_quote(it));
    if !port.is_empty() && port.iter().all(u8::is_ascii_digit) {
        return None;
    }

    // The password may contain `/` and `@` without their encoding.
    let first = os::find_bytes(rest, b"@")?;
    if os::find_bytes(&rest[..first], br#"":""#).is_some() {
        // That `@` is in a later field of a JSON object.
        return None;
    }
    let with_host = take_until(&rest[first..], |it| {
        matches!(it, b'/' | b'?' | b',') || is_quote(it)
    });
    let length = first + with_host.iter().rposition(|it| *it == b'@')?;
    let start = user.len() + 1;
    Some(LoginRanges {
        user: 0..user.len(),
        password: start..start + length,
    })
}

/// Finds the values of parameters such as `password` and `sslpassword`.
fn logins_in_query(url: &[u8]) -> Vec<LoginRanges> {
    const NAME: &[u8] = b"password";
    let mut all = Vec::new();
    for at in find_offsets(url, "=") {
        if url[at.saturating_sub(NAME.len())..at].eq_ignore_ascii_case(NAME) {
            let start = at + 1;
            let value = take_until(&url[start..], |it| it == b'&' || is_quote(it));
            all.push(LoginRanges {
                user: 0..0,
                password: start..start + value.len(),
            });
        }
    }
    all
}
