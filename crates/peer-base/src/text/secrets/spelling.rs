//! Finds a secret although a program has percent-encoded, quoted or escaped it.
//!
//! Encoders disagree on which characters they escape, but all leave ASCII letters and digits alone.
//! So each other character of a secret may appear in any of its spellings.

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

impl SecretSpellings {
    /// `secret` must not be empty.
    pub(super) fn new(secret: &str) -> Self {
        let characters = Vec::from_iter(secret.chars());
        let runs: Vec<&[char]> = characters
            .chunk_by(|a, b| a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric())
            .collect();
        let longest = (0..runs.len())
            .max_by_key(|index| runs[*index].len())
            .unwrap_or_default();

        let piece = |run: &&[char]| match **run {
            [character] if !character.is_ascii_alphanumeric() => character_spellings(character),
            _ => vec![String::from_iter(*run)],
        };
        Self {
            before: runs[..longest].iter().map(piece).collect(),
            anchor: piece(&runs[longest]),
            after: runs[longest + 1..].iter().map(piece).collect(),
        }
    }

    pub(super) fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let mut found: Vec<Range<usize>> = Vec::new();
        for anchor in &self.anchor {
            // A log repeats one spelling, which is much quicker to compare than all pieces.
            let mut last: Option<(&[u8], &[u8])> = None;
            for at in find_offsets(bytes, anchor) {
                let end = at + anchor.len();
                let head = &bytes[..at];
                let tail = &bytes[end..];
                let around = last
                    .filter(|(before, after)| head.ends_with(before) && tail.starts_with(after))
                    .or_else(|| self.match_around_anchor(head, tail));
                if let Some((before, after)) = around {
                    found.push(at - before.len()..end + after.len());
                    last = around;
                }
            }
        }
        found
    }

    /// Returns the end of `head` and the start of `tail` that complete the anchor between them.
    fn match_around_anchor<'a>(
        &self,
        head: &'a [u8],
        tail: &'a [u8],
    ) -> Option<(&'a [u8], &'a [u8])> {
        let rest_of_head = strip_pieces(head, self.before.iter().rev(), <[u8]>::strip_suffix)?;
        let rest_of_tail = strip_pieces(tail, self.after.iter(), <[u8]>::strip_prefix)?;
        Some((
            &head[rest_of_head.len()..],
            &tail[..tail.len() - rest_of_tail.len()],
        ))
    }
}

/// Finds the start of `secret` before `...`, and its end behind `...`. Programs such as `psql`
/// shorten their quotations in this way.
pub(super) fn find_shortened(secret: &[u8], bytes: &[u8]) -> Vec<Range<usize>> {
    /// A shorter part may be any word.
    const SHORTEST: usize = 6;

    let mut found = Vec::new();
    let Some((first, last)) = secret
        .first_chunk::<SHORTEST>()
        .zip(secret.last_chunk::<SHORTEST>())
    else {
        return found;
    };
    for start in find_offsets(bytes, first) {
        let pairs = bytes[start..].iter().zip(secret);
        let end = start + pairs.take_while(|(a, b)| a == b).count();
        if bytes[end..].starts_with(b"..") {
            found.push(start..end);
        }
    }
    for at in find_offsets(bytes, last) {
        let end = at + SHORTEST;
        let pairs = bytes[..end].iter().rev().zip(secret.iter().rev());
        let start = end - pairs.take_while(|(a, b)| a == b).count();
        if bytes[..start].ends_with(b"..") {
            found.push(start..end);
        }
    }
    found
}

/// Returns the offset of each occurrence of `part`, which must not be empty.
pub(super) fn find_offsets(bytes: &[u8], part: impl AsRef<[u8]>) -> Vec<usize> {
    let mut all = Vec::new();
    let mut from = 0;
    while let Some(distance) = os::find_bytes(&bytes[from..], part.as_ref()) {
        all.push(from + distance);
        from += distance + 1;
    }
    all
}

/// Removes one spelling of each piece from one end of `bytes`, and returns the shortest rest.
fn strip_pieces<'a, 'b>(
    bytes: &'a [u8],
    pieces: impl Iterator<Item = &'b PieceSpellings>,
    strip_one: fn(&'a [u8], &[u8]) -> Option<&'a [u8]>,
) -> Option<&'a [u8]> {
    // Several spellings may fit, such as `%` and `%25`.
    let mut rests = vec![bytes];
    for piece in pieces {
        for rest in std::mem::take(&mut rests) {
            for spelling in piece {
                if let Some(rest) = strip_one(rest, spelling.as_bytes()) {
                    rests.push(rest);
                }
            }
        }
        if rests.is_empty() {
            return None;
        }
        rests.sort_unstable_by_key(|rest| rest.len());
        rests.dedup_by_key(|rest| rest.len());
    }
    rests.first().copied()
}

fn character_spellings(character: char) -> PieceSpellings {
    let mut all = BTreeSet::new();
    // Escaped text is often escaped again: a URL in a query, or `Debug` output in a line of JSON.
    let quoted = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"");
    for spelling in escaped_once(character) {
        all.insert(spelling.replace('%', "%25"));
        all.insert(quoted(&quoted(&spelling)));
        all.insert(quoted(&spelling));
        all.insert(spelling);
    }
    Vec::from_iter(all)
}

/// The spellings of URLs, Rust, JSON, C, HTML, SQL and shells.
fn escaped_once(character: char) -> Vec<String> {
    let text = character.to_string();
    let code = u32::from(character);
    let each_byte = |escape: fn(u8) -> String| text.bytes().map(escape).collect();
    let each_unit = |escape: fn(u16) -> String| text.encode_utf16().map(escape).collect();
    let mut all = vec![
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
    all.extend(special.iter().map(ToString::to_string));
    all
}
