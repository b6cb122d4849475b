//! The spellings that serde's `rename_all` can give to one name.

/// Whether `rename_all` could turn one name into the other.
pub(super) fn is_similar(name: &str, other: &str) -> bool {
    normalized_letters(name).eq(normalized_letters(other))
}

fn normalized_letters(name: &str) -> impl Iterator<Item = char> {
    name.chars()
        .filter(|letter| letter.is_alphanumeric())
        .map(|letter| letter.to_ascii_lowercase())
}

/// Undoes any `rename_all`, as far as the name shows its words.
pub(super) fn to_snake_case(name: &str) -> String {
    let mut snake = String::new();
    let mut follows_lowercase = false;
    for letter in name.replace('-', "_").chars() {
        if letter.is_uppercase() && follows_lowercase {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
        follows_lowercase = letter.is_lowercase();
    }
    snake
}

pub(super) fn to_camel_case(name: &str) -> String {
    let mut camel = String::new();
    let mut begins_word = false;
    for letter in to_snake_case(name).chars() {
        if begins_word {
            camel.push(letter.to_ascii_uppercase());
        } else if letter != '_' {
            camel.push(letter);
        }
        begins_word = letter == '_';
    }
    camel
}
