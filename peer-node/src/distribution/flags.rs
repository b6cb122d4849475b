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

fn expand_within(flags: Vec<ErlFlag>, depth: usize) -> Result<Vec<ErlFlag>, FlagsError> {
    let mut all = Vec::new();
    for flag in flags {
        let Some(path) = flag.values.first().filter(|_| flag.name == "-args_file") else {
            all.push(flag);
            continue;
        };
        let depth = depth
            .checked_sub(1)
            .ok_or_else(|| FlagsError::Cycle(path.clone()))?;
        let text =
            std::fs::read(path).map_err(|error| FlagsError::Unreadable(path.clone(), error))?;
        all.extend(expand_within(
            parse(&String::from_utf8_lossy(&text), path)?,
            depth,
        )?);
    }
    Ok(all)
}

/// Formats `flags` as the content of an argument file.
pub fn format_args_file(flags: &[ErlFlag]) -> String {
    // `erl` reads single-quoted text as a shell does, except for backslashes. So treat a backslash
    // like a quote character: close the quotes, write the escaped character, and reopen the quotes.
    let quoted = |char: char| {
        if matches!(char, '\'' | '\\') {
            format!("'\\{char}'")
        } else {
            char.to_string()
        }
    };
    let word = |word: &String| format!("'{}'", word.chars().map(quoted).collect::<String>());
    let line = |flag: &ErlFlag| {
        [&flag.name]
            .into_iter()
            .chain(&flag.values)
            .map(word)
            .collect::<Vec<_>>()
            .join(" ")
            + "\n"
    };
    flags.iter().map(line).collect()
}
