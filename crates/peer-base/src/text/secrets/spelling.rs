//! Finds a secret although a program has percent-encoded, quoted or escaped it.
//!
//! Encoders disagree on which characters they escape, but all leave ASCII letters and digits alone.
//! So each other character of a secret may appear in any of its spellings.
//!
//! A secret is split into *pieces*: runs of letters and digits, and single other characters. The
//! longest piece is the *anchor*, at which a search begins.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::os;

/// The spellings of a run of letters and digits, or of one other character.
type PieceSpellings = Vec<String>;

pub(super) struct SecretSpellings {
    before: Vec<PieceSpellings>,
    /// The longest piece. The search looks for it, and then compares its surroundings.
    anchor: PieceSpellings,
    after: Vec<PieceSpellings>,
}

/// The text on both sides of an anchor that completes one spelling of the secret.
#[derive(Clone, Copy)]
struct Surroundings<'a> {
    before: &'a [u8],
    after: &'a [u8],
}

impl SecretSpellings {
    /// Splits `secret`, which must not be empty, into its pieces, and lists the spellings of each.
    pub(super) fn new(secret: &str) -> Self {
        let characters = Vec::from_iter(secret.chars());
        let runs: Vec<&[char]> = characters
            .chunk_by(|a, b| a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric())
            .collect();
        let anchor_index = (0..runs.len())
            .max_by_key(|index| runs[*index].len())
            .unwrap_or_default();

        let spellings_of = |run: &&[char]| match **run {
            [character] if !character.is_ascii_alphanumeric() => character_spellings(character),
            _ => vec![String::from_iter(*run)],
        };
        Self {
            before: runs[..anchor_index].iter().map(spellings_of).collect(),
            anchor: spellings_of(&runs[anchor_index]),
            after: runs[anchor_index + 1..].iter().map(spellings_of).collect(),
        }
    }

    /// Returns where `bytes` has any spelling of the secret. The ranges may overlap.
    pub(super) fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let mut ranges = Vec::new();
        for anchor in &self.anchor {
            let mut last_match: Option<Surroundings<'_>> = None;
            for start in find_offsets(bytes, anchor) {
                let end = start + anchor.len();
                let head = &bytes[..start];
                let tail = &bytes[end..];

                // A log repeats one spelling, which is much quicker to compare than all pieces.
                let repeats_last = last_match.is_some_and(|last| {
                    head.ends_with(last.before) && tail.starts_with(last.after)
                });
                let surroundings = if repeats_last {
                    last_match
                } else {
                    self.match_around_anchor(head, tail)
                };

                if let Some(Surroundings { before, after }) = surroundings {
                    ranges.push(start - before.len()..end + after.len());
                    last_match = surroundings;
                }
            }
        }
        ranges
    }

    /// Returns the end of `head` and the start of `tail` that complete the anchor between them.
    fn match_around_anchor<'a>(&self, head: &'a [u8], tail: &'a [u8]) -> Option<Surroundings<'a>> {
        let rest_of_head = strip_pieces(head, self.before.iter().rev(), <[u8]>::strip_suffix)?;
        let rest_of_tail = strip_pieces(tail, self.after.iter(), <[u8]>::strip_prefix)?;
        Some(Surroundings {
            before: &head[rest_of_head.len()..],
            after: &tail[..tail.len() - rest_of_tail.len()],
        })
    }
}

/// Finds the start of `secret` before `...`, and its end behind `...`. Programs such as `psql`
/// shorten their quotations in this way.
pub(super) fn find_shortened(secret: &[u8], bytes: &[u8]) -> Vec<Range<usize>> {
    /// A shorter part is not masked, because it could be any word.
    const MIN_LENGTH: usize = 6;

    if secret.len() < MIN_LENGTH {
        return Vec::new();
    }
    let mut ranges = Vec::new();

    // Both searches require only two dots, because the match takes the third one if the secret has
    // a dot in that place.
    let shortest_prefix = &secret[..MIN_LENGTH];
    for start in find_offsets(bytes, shortest_prefix) {
        let end = start + common_prefix_length(&bytes[start..], secret);
        if bytes[end..].starts_with(b"..") {
            ranges.push(start..end);
        }
    }

    let shortest_suffix = &secret[secret.len() - MIN_LENGTH..];
    for offset in find_offsets(bytes, shortest_suffix) {
        let end = offset + MIN_LENGTH;
        let start = end - common_suffix_length(&bytes[..end], secret);
        if bytes[..start].ends_with(b"..") {
            ranges.push(start..end);
        }
    }
    ranges
}

fn common_prefix_length(left: &[u8], right: &[u8]) -> usize {
    let pairs = left.iter().zip(right);
    pairs.take_while(|(a, b)| a == b).count()
}

fn common_suffix_length(left: &[u8], right: &[u8]) -> usize {
    let pairs = left.iter().rev().zip(right.iter().rev());
    pairs.take_while(|(a, b)| a == b).count()
}

/// Returns the offset of each occurrence of `part`, which must not be empty.
pub(super) fn find_offsets(bytes: &[u8], part: impl AsRef<[u8]>) -> Vec<usize> {
    let mut offsets = Vec::new();
    let mut from = 0;
    while let Some(distance) = os::find_bytes(&bytes[from..], part.as_ref()) {
        offsets.push(from + distance);
        from += distance + 1;
    }
    offsets
}

/// Removes one spelling of each piece from one end of `bytes`, and returns the shortest rest.
/// Returns `None` if the pieces are not there.
fn strip_pieces<'a, 'b>(
    bytes: &'a [u8],
    pieces: impl Iterator<Item = &'b PieceSpellings>,
    strip_one: fn(&'a [u8], &[u8]) -> Option<&'a [u8]>,
) -> Option<&'a [u8]> {
    // Several spellings may fit, such as `%` and `%25`, so keep every possible rest.
    let mut rests = vec![bytes];
    for piece in pieces {
        for rest in std::mem::take(&mut rests) {
            for spelling in piece {
                if let Some(shorter_rest) = strip_one(rest, spelling.as_bytes()) {
                    rests.push(shorter_rest);
                }
            }
        }

        if rests.is_empty() {
            return None;
        }
        // Rests of the same length are the same slice. The shortest one comes first.
        rests.sort_unstable_by_key(|rest| rest.len());
        rests.dedup_by_key(|rest| rest.len());
    }
    rests.first().copied()
}

/// Returns the ways to write `character`: plain, escaped, and escaped repeatedly.
fn character_spellings(character: char) -> PieceSpellings {
    let mut spellings = BTreeSet::new();
    // Escaped text is often escaped again: a URL in a query, or `Debug` output in a line of JSON.
    let quoted = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"");
    for spelling in escaped_once(character) {
        spellings.insert(spelling.replace('%', "%25"));
        spellings.insert(quoted(&quoted(&spelling)));
        spellings.insert(quoted(&spelling));
        spellings.insert(spelling);
    }
    Vec::from_iter(spellings)
}

/// The spellings of URLs, Rust, JSON, C, HTML, SQL and shells.
fn escaped_once(character: char) -> Vec<String> {
    let text = character.to_string();
    let code = u32::from(character);
    let each_byte = |escape: fn(u8) -> String| text.bytes().map(escape).collect();
    let each_unit = |escape: fn(u16) -> String| text.encode_utf16().map(escape).collect();
    let mut spellings = vec![
        text.clone(),
        format!("\\{character}"),
        character.escape_default().to_string(),
        character.escape_debug().to_string(),
        each_byte(|byte| format!("%{byte:02X}")),
        each_byte(|byte| format!("%{byte:02x}")),
        each_byte(|byte| format!("\\x{byte:02X}")),
        each_byte(|byte| format!("\\x{byte:02x}")),
        each_byte(|byte| format!("\\{byte:03o}")),
        each_unit(|unit| format!("\\u{unit:04X}")),
        each_unit(|unit| format!("\\u{unit:04x}")),
        format!("&#{code};"),
        format!("&#x{code:X};"),
        format!("&#x{code:x};"),
    ];

    let special: &[&str] = match character {
        ' ' => &["+"],
        '&' => &["&amp;"],
        '<' => &["&lt;"],
        '>' => &["&gt;"],
        '"' => &["&quot;", "\"\""],
        '\'' => &["&apos;", "''", r"'\''", r#"'"'"'"#],
        _ => &[],
    };
    spellings.extend(special.iter().map(ToString::to_string));
    spellings
}
