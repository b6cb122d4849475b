//! A set of secrets, and their replacement in a text or a file.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::spelling::{self, SecretSpellings};
use super::{urls, words};
use crate::os;

/// How many stars replace a secret in text.
const STARS: usize = 3;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Secret {
    /// Is masked wherever it appears.
    Anywhere(String),
    /// A password that is also an ordinary word. It is masked only where it stands as a password.
    Word(String),
}

impl Secret {
    /// Chooses how to mask a password, by whether other text could contain it by chance.
    pub fn password(text: &str) -> Self {
        if words::is_ordinary(text.trim()) {
            Self::Word(text.to_owned())
        } else {
            Self::Anywhere(text.to_owned())
        }
    }
}

#[derive(Clone, Default)]
pub struct Secrets(BTreeMap<Secret, Arc<SecretSpellings>>);

impl FromIterator<Secret> for Secrets {
    fn from_iter<I: IntoIterator<Item = Secret>>(items: I) -> Self {
        let mut secrets = Self::default();
        for secret in items {
            secrets.insert(secret);
        }
        secrets
    }
}

impl Secrets {
    pub(super) fn insert(&mut self, secret: Secret) {
        let (Secret::Anywhere(text) | Secret::Word(text)) = &secret;
        // A value from a file often ends with a line break that the server does not print.
        let text = text.trim();
        // A single character is a switch, as in `MYSQL_ALLOW_EMPTY_PASSWORD=1`. A search for it
        // would stop every few bytes.
        let is_switch = matches!(secret, Secret::Word(_)) && text.len() == 1;
        if text.is_empty() || is_switch || self.0.contains_key(&secret) {
            return;
        }

        // Reports show output line by line, each line with a prefix. So the whole secret would not
        // match there, and each of its lines must be a secret, too.
        if text.contains('\n') {
            for line in text.lines() {
                self.insert(Secret::password(line));
            }
        }
        let spellings = Arc::new(SecretSpellings::new(text));
        self.0.insert(secret, spellings);
    }

    pub fn list(&self) -> Vec<Secret> {
        self.0.keys().cloned().collect()
    }

    /// Returns where `bytes` has unmasked secrets. The ranges are sorted and do not overlap.
    pub(super) fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let mut ranges: Vec<_> = urls::find_logins(bytes)
            .into_iter()
            .map(|login| login.password)
            .collect();

        // A program may print only a part of a secret, next to `...`.
        let has_ellipsis = os::find_bytes(bytes, b"...").is_some();
        for (secret, spellings) in &self.0 {
            match secret {
                Secret::Anywhere(text) => {
                    if has_ellipsis {
                        ranges.extend(spelling::find_shortened(text.trim().as_bytes(), bytes));
                    }
                    ranges.extend(spellings.find(bytes));
                }
                Secret::Word(_) => {
                    for range in spellings.find(bytes) {
                        if words::is_password_position(&bytes[..range.start], &bytes[range.end..]) {
                            ranges.push(range);
                        }
                    }
                }
            }
        }

        // A range that has only stars is masked already.
        ranges.retain(|range| bytes[range.clone()].iter().any(|byte| *byte != b'*'));
        merge_ranges(ranges)
    }

    /// Replaces the secrets, and the password of any URL, with stars. The result is borrowed only
    /// if `text` has none.
    pub fn mask<'a>(&self, text: &'a str) -> Cow<'a, str> {
        match self.mask_bytes(text.as_bytes()) {
            Cow::Borrowed(_) => Cow::Borrowed(text),
            Cow::Owned(masked) => Cow::Owned(String::from_utf8_lossy(&masked).into_owned()),
        }
    }

    /// Like [`mask`](Self::mask), for text that may not be valid UTF-8.
    pub fn mask_bytes<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        self.replace(bytes, 0..bytes.len(), |_| STARS)
    }

    /// Returns a masked `part` of the contents of a file. Binary data keeps its length, so that the
    /// lengths and offsets in it stay valid.
    pub fn mask_file<'a>(&self, bytes: &'a [u8], part: Range<usize>) -> Cow<'a, [u8]> {
        let is_text = os::find_bytes(bytes, b"\0").is_none() && str::from_utf8(bytes).is_ok();
        if is_text {
            self.replace(bytes, part, |_| STARS)
        } else {
            self.replace(bytes, part, |length| length)
        }
    }

    /// Returns a `part` of `bytes` with its secrets replaced by stars. `star_count` returns the
    /// length of the replacement for a secret of some length.
    fn replace<'a>(
        &self,
        bytes: &'a [u8],
        part: Range<usize>,
        star_count: fn(usize) -> usize,
    ) -> Cow<'a, [u8]> {
        let mut masked = Vec::new();
        let mut copied_until = part.start;
        // Search all bytes, because a secret may cross an end of `part`.
        for secret in self.find(bytes) {
            let within_part = secret.start.max(part.start)..secret.end.min(part.end);
            if !within_part.is_empty() {
                masked.extend_from_slice(&bytes[copied_until..within_part.start]);
                masked.resize(masked.len() + star_count(within_part.len()), b'*');
                copied_until = within_part.end;
            }
        }

        let has_no_secret = masked.is_empty();
        if has_no_secret {
            return Cow::Borrowed(&bytes[part]);
        }

        masked.extend_from_slice(&bytes[copied_until..part.end]);
        Cow::Owned(masked)
    }
}

/// Sorts the ranges, and joins those that overlap or touch.
fn merge_ranges(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.sort_by_key(|range| range.start);

    let mut merged: Vec<Range<usize>> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => merged.push(range),
        }
    }
    merged
}
