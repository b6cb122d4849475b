//! Parses the flags of `erl` from its command line, environment variables and argument files.

/// The environment variables that hold `erl` flags. The flags of the first variable go before the
/// command line, and those of the other two go after it.
pub const FLAG_VARIABLES: [&str; 3] = ["ERL_AFLAGS", "ERL_FLAGS", "ERL_ZFLAGS"];

/// The maximum nesting depth of argument files.
const MAX_ARGS_FILE_DEPTH: usize = 16;

/// A flag, including its leading `-` or `+`, and the values up to the next flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErlFlag {
    pub name: String,
    pub values: Vec<String>,
}

/// Why the flags in a variable or an argument file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FlagsError {
    #[error("`{0}` has an unterminated quote")]
    OpenQuote(String),
    #[error("`-args_file {0}` includes itself")]
    Cycle(String),
    #[error("cannot read `-args_file {0}`: {1}")]
    Unreadable(String, std::io::Error),
}

pub(crate) fn is_flag(word: &str) -> bool {
    word.starts_with(['-', '+'])
}

/// Groups words into flags with their values. All words after `-extra` are values of that flag.
pub fn from_words(words: impl IntoIterator<Item = String>) -> Vec<ErlFlag> {
    let mut flags: Vec<ErlFlag> = Vec::new();
    for word in words {
        match flags.last_mut() {
            Some(last) if !is_flag(&word) || last.name == "-extra" => last.values.push(word),
            _ => flags.push(ErlFlag {
                name: word,
                values: Vec::new(),
            }),
        }
    }
    flags
}

/// Parses the flags in the text of an environment variable or argument file. `source` names the
/// variable or file in errors.
pub fn parse(text: &str, source: &str) -> Result<Vec<ErlFlag>, FlagsError> {
    shlex::split(text)
        .map(from_words)
        .ok_or_else(|| FlagsError::OpenQuote(source.to_owned()))
}

/// Replaces each `-args_file` by the flags in its file.
pub fn expand_args_files(flags: Vec<ErlFlag>) -> Result<Vec<ErlFlag>, FlagsError> {
    expand_within(flags, MAX_ARGS_FILE_DEPTH)
}

/// Expands nested argument files. Exceeding `remaining_depth` is taken as proof of a cycle.
fn expand_within(flags: Vec<ErlFlag>, remaining_depth: usize) -> Result<Vec<ErlFlag>, FlagsError> {
    let mut expanded = Vec::new();
    for flag in flags {
        if flag.name == "-args_file"
            && let Some(path) = flag.values.first()
        {
            if remaining_depth == 0 {
                return Err(FlagsError::Cycle(path.clone()));
            }
            let included = read_args_file(path)?;
            expanded.extend(expand_within(included, remaining_depth - 1)?);
        } else {
            expanded.push(flag);
        }
    }
    Ok(expanded)
}

fn read_args_file(path: &str) -> Result<Vec<ErlFlag>, FlagsError> {
    let bytes =
        std::fs::read(path).map_err(|error| FlagsError::Unreadable(path.to_owned(), error))?;
    parse(&String::from_utf8_lossy(&bytes), path)
}

/// Formats `flags` as the content of an argument file.
pub fn format_args_file(flags: &[ErlFlag]) -> String {
    let mut text = String::new();
    for flag in flags {
        push_quoted(&mut text, &flag.name);
        for value in &flag.values {
            text.push(' ');
            push_quoted(&mut text, value);
        }
        text.push('\n');
    }
    text
}

/// Appends `word` in single quotes.
///
/// `erl` reads single-quoted text as a shell does, except for backslashes. So a backslash is
/// treated like a quote character: the quotes close, the escaped character follows, and the quotes
/// reopen.
fn push_quoted(text: &mut String, word: &str) {
    text.push('\'');
    for character in word.chars() {
        match character {
            '\'' => text.push_str(r"'\''"),
            '\\' => text.push_str(r"'\\'"),
            _ => text.push(character),
        }
    }
    text.push('\'');
}
