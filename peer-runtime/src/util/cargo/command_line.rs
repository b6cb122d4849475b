//! The syntax of cargo's command line: flags, the subcommand, and the expansion of aliases.

use std::process::Command;

use peer_base::util::setting;

use super::directories::path_from_env;
use super::query::{self, BUILD_QUERY_TIMEOUT};
use super::runner::RunnerInvocation;

/// The longest chain of aliases that is expanded.
const MAX_ALIAS_DEPTH: usize = 16;

/// The flags that can come before the subcommand, and take the next word as their value.
const GLOBAL_FLAGS_WITH_VALUE: [&str; 4] = ["--color", "--config", "-C", "-Z"];

const TEST_SUBCOMMANDS: [&str; 3] = ["test", "bench", "nextest"];

pub(super) struct CargoFlag<'a> {
    /// The name without its dashes.
    pub(super) name: &'a str,
    /// The value, if it is in the same word as the name.
    pub(super) attached_value: Option<&'a str>,
}

impl<'a> CargoFlag<'a> {
    /// Returns `None` if `word` is no flag, or has only the short flags `-q`, `-r` and `-v`.
    pub(super) fn parse(word: &'a str) -> Option<Self> {
        if let Some(long) = word.strip_prefix("--") {
            return Some(match long.split_once('=') {
                Some((name, value)) => Self {
                    name,
                    attached_value: Some(value),
                },
                None => Self {
                    name: long,
                    attached_value: None,
                },
            });
        }

        // Short flags without a value may come first, as in `-rp kv`.
        let short = word.strip_prefix('-')?.trim_start_matches(['q', 'r', 'v']);
        let (name, rest) = short.split_at_checked(1)?;
        Some(Self {
            name,
            attached_value: (!rest.is_empty()).then(|| rest.trim_start_matches('=')),
        })
    }

    /// Returns the attached value, or else takes the next word.
    pub(super) fn take_value(&self, words: &mut impl Iterator<Item = &'a str>) -> &'a str {
        match self.attached_value {
            Some(value) => value,
            None => words.next().unwrap_or_default(),
        }
    }
}

/// Returns the index of the subcommand in the arguments of cargo.
pub(super) fn subcommand_index(words: &[impl AsRef<str>]) -> Option<usize> {
    let mut previous = "";
    for (index, word) in words.iter().enumerate() {
        let word = word.as_ref();
        let is_flag_or_toolchain = word.starts_with(['-', '+']);
        let is_value = GLOBAL_FLAGS_WITH_VALUE.contains(&previous);
        if !is_flag_or_toolchain && !is_value {
            return Some(index);
        }
        previous = word;
    }
    None
}

/// Returns the arguments of the runner with all aliases expanded, if its command has built the
/// tests.
pub(super) fn expanded_arguments(runner: &RunnerInvocation) -> Option<Vec<String>> {
    expand_aliases(runner.arguments.clone(), |name| look_up_alias(name, runner))
}

/// Expands the aliases in the arguments of cargo. Returns `None` unless the command has built the
/// tests.
fn expand_aliases(
    mut words: Vec<String>,
    look_up: impl Fn(&str) -> Option<Vec<String>>,
) -> Option<Vec<String>> {
    for _ in 0..MAX_ALIAS_DEPTH {
        let index = subcommand_index(&words)?;
        let subcommand = words[index].as_str();
        if TEST_SUBCOMMANDS.contains(&subcommand) {
            // With this flag, nextest builds nothing, so its arguments do not describe the build.
            let reuses_earlier_build = words
                .iter()
                .any(|word| word.starts_with("--binaries-metadata"));
            if reuses_earlier_build {
                return None;
            }
            return Some(words);
        }

        let expansion = look_up(subcommand)?;
        words.splice(index..=index, expansion);
    }
    None
}

/// Returns the words that the alias `name` stands for, from the environment or from cargo.
fn look_up_alias(name: &str, runner: &RunnerInvocation) -> Option<Vec<String>> {
    let variable = format!("CARGO_ALIAS_{}", name.to_uppercase().replace('-', "_"));
    if let Some(expansion) = setting::read_text(&variable) {
        return Some(split_words(&expansion));
    }

    let directory = runner
        .directory
        .clone()
        .or_else(|| path_from_env("CARGO_MANIFEST_DIR"))?;
    read_alias_array(name, runner.cargo_command(&directory))
        .or_else(|| read_listed_alias(name, runner.cargo_command(&directory)))
}

/// Reads an alias that the configuration has as an array, whose words may contain spaces.
///
/// Only the unstable command `cargo config` shows where each word ends. `RUSTC_BOOTSTRAP` unlocks
/// it, and reaches no build.
fn read_alias_array(name: &str, mut cargo: Command) -> Option<Vec<String>> {
    cargo
        .env("RUSTC_BOOTSTRAP", "1")
        .args(["-Zunstable-options", "config", "get", "--format=json-value"])
        .arg(format!("alias.{name}"));
    let json = query::capture_stdout(&mut cargo, BUILD_QUERY_TIMEOUT)?;

    let mut unescape_buffer = vec![0; json.len()];
    let (words, _) = serde_json_core::from_str_escaped(&json, &mut unescape_buffer).ok()?;
    Some(words)
}

/// Reads an alias from `cargo --list`, which also has the built-in ones, but quotes no word.
fn read_listed_alias(name: &str, mut cargo: Command) -> Option<Vec<String>> {
    let commands = query::capture_stdout(cargo.arg("--list"), BUILD_QUERY_TIMEOUT)?;
    let (_, expansion) = commands
        .lines()
        .filter_map(|line| line.split_once(" alias: "))
        .find(|(alias, _)| alias.trim() == name)?;
    Some(split_words(expansion))
}

/// Splits an alias that is one string, as cargo does.
fn split_words(expansion: &str) -> Vec<String> {
    expansion.split_whitespace().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use peer_base::text::unique_name::random_name;

    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn the_words_of_an_alias_keep_their_spaces() {
        const CONFIG: &str = r#"
            alias.array = ["test", "--features", "a b", "filter", "--config", 'env.A = "x y"']
            alias.text = "test --features a b"
        "#;
        let directory = std::env::temp_dir().join(random_name("peer-alias"));
        fs::create_dir_all(directory.join(".cargo")).unwrap();
        fs::write(directory.join(".cargo/config.toml"), CONFIG).unwrap();
        let runner = RunnerInvocation {
            environment: std::env::vars_os().collect(),
            directory: Some(directory.clone()),
            ..RunnerInvocation::default()
        };

        let [array, text, built_in] =
            ["array", "text", "t"].map(|name| look_up_alias(name, &runner));
        fs::remove_dir_all(directory).unwrap();

        let config = r#"env.A = "x y""#;
        assert_eq!(
            array.unwrap(),
            ["test", "--features", "a b", "filter", "--config", config]
        );
        assert_eq!(text, Some(words("test --features a b")));
        assert_eq!(built_in, Some(words("test")));
    }

    #[test]
    fn aliases_are_expanded() {
        let alias = |name: &str| match name {
            "all" => Some(words("t --all-features")),
            "t" => Some(words("test")),
            "loop" => Some(words("loop")),
            _ => None,
        };

        assert_eq!(
            expand_aliases(words("--config t -q all t"), alias),
            Some(words("--config t -q test --all-features t"))
        );
        for unknown in [
            "",
            "loop",
            "run",
            "nextest run --binaries-metadata built.json",
        ] {
            assert_eq!(expand_aliases(words(unknown), alias), None, "{unknown}");
        }
    }
}
