//! Passwords such as `postgres`, which a report also needs as ordinary words.

/// A shorter password may be any name or number.
const SHORTEST_UNIQUE: usize = 6;
/// The length of `postgresql`.
const LONGEST_WORD: usize = 10;

/// The endings of the words that announce a password, such as `PGPASSWORD` and `requirepass`.
const LABELS: [&str; 8] = [
    "auth", "cookie", "pass", "passwd", "password", "pw", "pwd", "secret",
];
/// How many bytes before a word are searched for its label.
const LABEL_DISTANCE: usize = 64;

/// Whether `password` is so short, or so like a word, that other text could contain it.
pub(super) fn is_ordinary(password: &str) -> bool {
    let without_capital = password
        .strip_prefix(|c: char| c.is_ascii_uppercase())
        .unwrap_or(password);
    let is_word = without_capital
        .bytes()
        .all(|byte| byte.is_ascii_lowercase());
    password.len() < SHORTEST_UNIQUE || (is_word && password.len() <= LONGEST_WORD)
}

/// Whether the text between `before` and `after` stands where a password would: as a whole word
/// after one of the [`LABELS`], or as in `user:password@host`.
pub(super) fn is_password_position(before: &[u8], after: &[u8]) -> bool {
    for (colon, at_sign) in [(":", "@"), ("%3A", "%40")] {
        if before.ends_with(colon.as_bytes()) && after.starts_with(at_sign.as_bytes()) {
            return true;
        }
    }

    let is_start_of_longer_word = after.first().is_some_and(u8::is_ascii_alphanumeric);
    if is_start_of_longer_word {
        return false;
    }

    let nearby = String::from_utf8_lossy(&before[before.len().saturating_sub(LABEL_DISTANCE)..]);
    let line = without_colors(nearby.rsplit('\n').next().unwrap_or_default());
    let is_end_of_longer_word = line.ends_with(char::is_alphanumeric);
    // In a path, such as `auth::postgres`, no word is a label.
    let is_in_path = line.ends_with("::");
    if is_end_of_longer_word || is_in_path {
        return false;
    }

    // Skip the filler words in `password: Some("a")` and `the password is a`.
    let previous_word = line
        .rsplit(|c| " \t:=>,(\"'`\\".contains(c))
        .find(|word| !matches!(*word, "" | "Some" | "is"))
        .unwrap_or_default()
        .to_ascii_lowercase();
    LABELS.iter().any(|label| previous_word.ends_with(label))
}

/// Removes the terminal's color sequences, which have the form `ESC [ 1 ; 31 m`.
fn without_colors(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain += part.split_once('m').map_or(part, |(_, text)| text);
    }
    plain
}
