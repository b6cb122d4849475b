//! The packages and features of a test run, and the flags that give the same features to the build
//! of a binary.
//!
//! No variable tells a test about them, so they come from the command line of cargo or nextest.
//! `cargo tree` then says what those flags mean for each member of the workspace.

use std::collections::BTreeSet;
use std::path::PathBuf;

use peer_base::util::setting;

use super::directories::path_from_env;
use super::query::{self, BUILD_QUERY_TIMEOUT, CargoPackage};
use super::runner::RunnerInvocation;
use super::test_target;

/// The longest chain of aliases that is expanded.
const MAX_ALIAS_DEPTH: usize = 16;

/// The flags of a command line that decide what cargo compiles. Each is one word in its long form.
#[derive(Debug, Default, PartialEq)]
pub(super) struct BuildSelection {
    pub(super) packages: Vec<String>,
    pub(super) features: Vec<String>,
    pub(super) manifest: Option<PathBuf>,
    /// The flags `--config` and `-Z`.
    pub(super) config_flags: Vec<String>,
    /// The cargo profile, if the command names one.
    pub(super) profile: Option<String>,
    /// The working directory of the command, if it is known.
    pub(super) directory: Option<PathBuf>,
    /// Whether the flags are those of the command that has built the tests.
    pub(super) is_from_runner: bool,
}

impl BuildSelection {
    pub(super) fn parse(words: &[impl AsRef<str>]) -> Self {
        let mut found = Self::default();
        let command = subcommand_index(words).map(|at| words[at].as_ref());
        if command == Some("bench") {
            found.profile = Some("bench".to_owned());
        }
        // The flag `--profile` of nextest names one of its own profiles.
        let profile_flag = if command == Some("nextest") {
            "cargo-profile"
        } else {
            "profile"
        };
        let mut words = words
            .iter()
            .map(AsRef::as_ref)
            .take_while(|word| *word != "--");
        while let Some(word) = words.next() {
            let Some((flag, attached)) = split_flag(word) else {
                continue;
            };
            let mut value = || attached.or_else(|| words.next()).unwrap_or_default();
            match flag {
                "p" | "package" => found.packages.push(format!("--package={}", value())),
                "exclude" => found.packages.push(format!("--exclude={}", value())),
                "workspace" | "all" => found.packages.push("--workspace".to_owned()),
                "F" | "features" => found.features.push(format!("--features={}", value())),
                "all-features" | "no-default-features" => found.features.push(word.to_owned()),
                "manifest-path" => found.manifest = Some(value().into()),
                "config" => found.config_flags.push(format!("--config={}", value())),
                "Z" => found.config_flags.push(format!("-Z{}", value())),
                _ if flag == profile_flag => found.profile = Some(value().to_owned()),
                _ => {}
            }
        }
        found
    }

    /// Returns the selection of this run. If the runner's arguments do not describe the build, only
    /// the features of the package `tested` are known.
    pub(super) fn from_runner(runner: &RunnerInvocation, tested: &str) -> Option<Self> {
        let Some(words) =
            expand_aliases(runner.arguments.clone(), |name| look_up_alias(name, runner))
        else {
            let mut words = test_target::own_feature_flags(tested)?;
            words.push(format!("--package={tested}"));
            return Some(Self::parse(&words));
        };

        let mut run = Self::parse(&words);
        run.is_from_runner = true;
        run.directory = runner
            .directory
            .clone()
            .or_else(|| path_from_env("PWD"))
            .filter(|it| it.is_dir());
        // A build with the caller's arguments may have another working directory.
        for flag in &mut run.config_flags {
            if let Some(value) = flag.strip_prefix("--config=")
                && let Some(directory) = &run.directory
                && directory.join(value).is_file()
            {
                *flag = format!("--config={}", directory.join(value).display());
            }
        }
        Some(run)
    }

    /// Returns `None` if `used` does not describe a run of the package `tested`.
    pub(super) fn flags_for_binary(
        &self,
        used: &[BuiltMember<'_>],
        tested: &str,
        chosen: &[String],
    ) -> Option<Vec<String>> {
        used.iter().find(|it| it.is_selected && it.name == tested)?;
        let is_selected = used.iter().any(|it| it.is_selected && it.has_binary);
        let others = used.iter().filter(|it| it.name != tested);
        let (mut flags, members): (Vec<_>, Vec<_>) = if !chosen.is_empty() {
            let switches = self
                .features
                .iter()
                .filter(|flag| is_selected && !flag.starts_with("--features"));
            let is_chosen = |it: &&BuiltMember<'_>| {
                chosen.contains(&format!("--package={}", it.name))
                    || it.has_binary && chosen[0] == "--workspace"
            };
            (
                switches.cloned().collect(),
                used.iter().filter(is_chosen).collect(),
            )
        } else if is_selected {
            (
                [&self.packages[..], &self.features].concat(),
                others.filter(|it| it.is_selected).collect(),
            )
        } else {
            // As in cargo, a flag such as `--all-features` does not apply to a package that the run
            // does not select.
            (vec!["--workspace".to_owned()], used.iter().collect())
        };
        // `cargo build` ignores dev-dependencies, so the features that pass through them must be
        // named.
        flags.extend(feature_flags(members));
        Some(flags)
    }
}

/// Returns a flag for each feature of these members.
pub(super) fn feature_flags<'a>(
    members: impl IntoIterator<Item = &'a BuiltMember<'a>>,
) -> BTreeSet<String> {
    let flags = members.into_iter().flat_map(|it| {
        let features = it
            .features
            .split_terminator(',')
            .filter(|feature| *feature != "default");
        features.map(|feature| format!("--features={}/{feature}", it.name))
    });
    flags.collect()
}

/// A member of the workspace that the run builds.
pub(super) struct BuiltMember<'a> {
    pub(super) name: &'a str,
    /// The enabled features, separated by commas.
    pub(super) features: &'a str,
    /// False if the member is only a dependency.
    pub(super) is_selected: bool,
    pub(super) has_binary: bool,
}

/// Reads the lines of `cargo tree`, which have the form `DEPTH|FEATURES|NAME VERSION (PATH)`.
pub(super) fn parse_built_members<'a>(
    tree: &'a str,
    members: &[CargoPackage],
    binary: &str,
) -> Vec<BuiltMember<'a>> {
    let read = |line: &'a str| {
        let mut fields = line.split(['|', ' ']);
        let (depth, features, name) = (fields.next()?, fields.next()?, fields.next()?);
        let member = members
            .iter()
            .find(|member| member.name == name && line.contains(" (/"))?;
        Some(BuiltMember {
            name,
            features,
            is_selected: depth == "0",
            has_binary: member.binary(binary).is_some(),
        })
    };
    tree.lines().filter_map(read).collect()
}

/// Returns the name of a flag without its dashes, and the value in the same word.
fn split_flag(word: &str) -> Option<(&str, Option<&str>)> {
    if let Some(long) = word.strip_prefix("--") {
        return Some(
            long.split_once('=')
                .map_or((long, None), |(flag, value)| (flag, Some(value))),
        );
    }
    // Short flags without a value may come first, as in `-rp kv`.
    let (flag, value) = word
        .strip_prefix('-')?
        .trim_start_matches(['q', 'r', 'v'])
        .split_at_checked(1)?;
    Some((
        flag,
        (!value.is_empty()).then(|| value.trim_start_matches('=')),
    ))
}

/// Returns the index of the subcommand in the arguments of cargo.
fn subcommand_index(words: &[impl AsRef<str>]) -> Option<usize> {
    let is_value =
        |at: usize| at > 0 && ["--color", "--config", "-C", "-Z"].contains(&words[at - 1].as_ref());
    (0..words.len()).find(|at| !words[*at].as_ref().starts_with(['-', '+']) && !is_value(*at))
}

/// Expands the aliases in the arguments of cargo. Returns `None` unless the command has built the
/// tests.
fn expand_aliases(
    mut words: Vec<String>,
    alias: impl Fn(&str) -> Option<Vec<String>>,
) -> Option<Vec<String>> {
    for _ in 0..MAX_ALIAS_DEPTH {
        let at = subcommand_index(&words)?;
        if ["test", "bench", "nextest"].contains(&&*words[at]) {
            return (!words
                .iter()
                .any(|word| word.starts_with("--binaries-metadata")))
            .then_some(words);
        }
        let meaning = alias(&words[at])?;
        words.splice(at..=at, meaning);
    }
    None
}

fn look_up_alias(name: &str, runner: &RunnerInvocation) -> Option<Vec<String>> {
    let variable = format!("CARGO_ALIAS_{}", name.to_uppercase().replace('-', "_"));
    if let Some(meaning) = setting::read_text(&variable) {
        return Some(meaning.split_whitespace().map(str::to_owned).collect());
    }

    let directory = runner
        .directory
        .clone()
        .or_else(|| path_from_env("CARGO_MANIFEST_DIR"))?;
    let ask = |args: &[&str]| {
        query::capture_stdout(
            runner.cargo_command(&directory).args(args),
            BUILD_QUERY_TIMEOUT,
        )
    };
    let list = ask(&["--list"])?;
    let mut aliases = list.lines().filter_map(|line| line.split_once(" alias: "));
    let (_, meaning) = aliases.find(|(alias, _)| alias.trim() == name)?;
    Some(split_alias(meaning, |value| {
        ask(&["--config", value, "version"]).is_some_and(|version| !version.is_empty())
    }))
}

/// `cargo --list` joins the words of an alias with spaces, and does not quote them. So a value of
/// `--config` goes on until it is valid.
fn split_alias(meaning: &str, is_valid_config: impl Fn(&str) -> bool) -> Vec<String> {
    let mut words = Vec::new();
    let mut pieces = meaning.split(' ');
    while let Some(piece) = pieces.next() {
        let Some(("config", attached)) = split_flag(piece) else {
            words.push(piece.to_owned());
            continue;
        };
        let mut value = attached
            .or_else(|| pieces.next())
            .unwrap_or_default()
            .to_owned();
        while !is_valid_config(&value)
            && let Some(next) = pieces.next()
        {
            value = format!("{value} {next}");
        }
        words.push(format!("--config={value}"));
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
    fn every_spelling_of_a_flag_is_read() {
        let expected = BuildSelection {
            packages: words("--package=kv"),
            features: words("--features=a"),
            config_flags: words("--config=a=1 -Zb"),
            profile: Some("ci".to_owned()),
            ..BuildSelection::default()
        };
        for line in [
            "--config a=1 -Z b test --profile=ci -p kv -F a filter -- --all-features",
            "test -rpkv -qF=a --profile ci --config=a=1 -Zb",
            "nextest run --package=kv --features a -Epackage(x) -P ci --cargo-profile ci \
             --profile other --config a=1 --config-file c -Zb",
        ] {
            assert_eq!(BuildSelection::parse(&words(line)), expected, "{line}");
        }
    }

    #[test]
    fn aliases_are_expanded() {
        let aliases = [("all", "t --all-features"), ("t", "test"), ("loop", "loop")];
        let alias = |name: &str| aliases.iter().find(|it| it.0 == name).map(|it| words(it.1));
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

    #[test]
    fn each_member_gets_the_features_that_it_has_in_the_run() {
        let json = br#"{"packages":[{"name":"e2e","targets":[]},
            {"name":"kv","targets":[{"kind":["bin"],"name":"kvd","src_path":""}]}]}"#;
        let members = query::parse_members(json).unwrap();
        for (run, line, chosen, expected) in [
            (
                "--all --all-features",
                "0|a,default|kv v1 (/kv)",
                "",
                "--workspace --all-features --features=kv/a",
            ),
            (
                "--no-default-features",
                "0||kv v1 (/kv)",
                "",
                "--no-default-features",
            ),
            (
                "-p e2e --all-features",
                "",
                "",
                "--workspace --features=e2e/slow",
            ),
            (
                "-p e2e -F slow",
                "1|a|kv v1 (/kv) (*)",
                "",
                "--workspace --features=e2e/slow --features=kv/a",
            ),
            (
                "-p e2e -F slow",
                "1|of-registry|kv v0",
                "",
                "--workspace --features=e2e/slow",
            ),
            (
                "--all -F slow,a",
                "0|a|kv v1 (/kv)",
                "--package=kv",
                "--features=kv/a",
            ),
        ] {
            let (run, tree) = (
                BuildSelection::parse(&words(run)),
                format!("0|slow|e2e v1 (/e2e)\n{line}"),
            );
            let used = parse_built_members(&tree, &members, "kvd");
            assert_eq!(
                run.flags_for_binary(&used, "e2e", &words(chosen)),
                Some(words(expected))
            );
            assert_eq!(run.flags_for_binary(&used, "other", &[]), None);
        }
    }
}
