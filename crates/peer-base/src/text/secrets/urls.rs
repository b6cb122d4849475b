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

/// The three characters between the key and the value in `"mail":"a@b"`.
const JSON_KEY_VALUE_SEPARATOR: &[u8] = br#"":""#;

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

/// Whether this character ends `host:port`, because the path, the query or the fragment begins, or
/// the URL ends.
fn ends_port(byte: u8) -> bool {
    matches!(byte, b'/' | b'?' | b'#') || is_quote(byte)
}

/// Whether this character ends the first part of a URL, which is a user or a host. A `[` begins an
/// IPv6 address, whose colons do not begin a password.
fn ends_user(byte: u8) -> bool {
    matches!(byte, b':' | b'[') || ends_port(byte)
}

/// Whether this character ends the host that follows an `@`. A `,` begins the next item of a list.
/// A `#` does not count, so a password such as `a@b#c` is found whole.
fn ends_host(byte: u8) -> bool {
    matches!(byte, b'/' | b'?' | b',') || is_quote(byte)
}

/// Finds `user:password@` in a URL without its scheme.
fn login_before_host(url: &[u8]) -> Option<LoginRanges> {
    let user = take_until(url, ends_user);
    let after_colon = url[user.len()..].strip_prefix(b":")?;

    // If only digits follow the colon, the URL begins with `host:port`.
    let port = take_until(after_colon, ends_port);
    if !port.is_empty() && port.iter().all(u8::is_ascii_digit) {
        return None;
    }

    let start = user.len() + 1;
    let length = password_length(after_colon)?;
    Some(LoginRanges {
        user: 0..user.len(),
        password: start..start + length,
    })
}

/// Returns the length of the password at the start of `text`, or `None` if no `@host` follows. The
/// password may contain `/` and `@` without their encoding. So it ends at the last `@` before the
/// end of the host.
fn password_length(text: &[u8]) -> Option<usize> {
    let first_at_sign = os::find_bytes(text, b"@")?;
    if os::find_bytes(&text[..first_at_sign], JSON_KEY_VALUE_SEPARATOR).is_some() {
        // That `@` is in a later field of a JSON object.
        return None;
    }

    let host_end = first_at_sign + take_until(&text[first_at_sign..], ends_host).len();
    text[..host_end].iter().rposition(|byte| *byte == b'@')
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
