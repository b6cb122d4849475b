//! The syntax of cargo's command line: flags, the subcommand, and the expansion of aliases.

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

/// Returns the words that the alias `name` stands for, from the environment or from `cargo --list`.
fn look_up_alias(name: &str, runner: &RunnerInvocation) -> Option<Vec<String>> {
    let variable = format!("CARGO_ALIAS_{}", name.to_uppercase().replace('-', "_"));
    if let Some(expansion) = setting::read_text(&variable) {
        return Some(expansion.split_whitespace().map(str::to_owned).collect());
    }

    let directory = runner
        .directory
        .clone()
        .or_else(|| path_from_env("CARGO_MANIFEST_DIR"))?;
    let run_cargo = |args: &[&str]| {
        let mut cargo = runner.cargo_command(&directory);
        query::capture_stdout(cargo.args(args), BUILD_QUERY_TIMEOUT)
    };

    let commands = run_cargo(&["--list"])?;
    let (_, expansion) = commands
        .lines()
        .filter_map(|line| line.split_once(" alias: "))
        .find(|(alias, _)| alias.trim() == name)?;

    // Cargo prints its version only if it accepts the value of `--config`.
    let is_valid_config = |value: &str| {
        run_cargo(&["--config", value, "version"]).is_some_and(|version| !version.is_empty())
    };
    Some(split_alias(expansion, is_valid_config))
}

/// Splits the expansion of an alias into its words.
///
/// `cargo --list` joins the words with spaces, and does not quote them. A value of `--config` may
/// contain spaces, so further pieces are added to it until it is valid.
fn split_alias(expansion: &str, is_valid_config: impl Fn(&str) -> bool) -> Vec<String> {
    let mut words = Vec::new();
    let mut pieces = expansion.split(' ');

    while let Some(piece) = pieces.next() {
        match CargoFlag::parse(piece) {
            Some(flag) if flag.name == "config" => {
                let mut value = flag.take_value(&mut pieces).to_owned();
                while !is_valid_config(&value) {
                    let Some(next) = pieces.next() else {
                        break;
                    };
                    value = format!("{value} {next}");
                }
                words.push(format!("--config={value}"));
            }
            _ => words.push(piece.to_owned()),
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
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
