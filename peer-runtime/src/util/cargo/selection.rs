//! The packages and features of a test run, and the flags that give the same features to the build
//! of a binary.
//!
//! No variable tells a test about them, so they come from the command line of cargo or nextest.
//! `cargo tree` then says what those flags mean for each member of the workspace.

use std::path::PathBuf;

use super::command_line::{self, CargoFlag};
use super::dependency_tree::{BuiltMember, feature_flags, selects_package};
use super::directories::path_from_env;
use super::runner::RunnerInvocation;
use super::test_target;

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
    /// Reads the arguments of cargo up to `--`, and ignores the flags that have no field here.
    pub(super) fn parse(words: &[impl AsRef<str>]) -> Self {
        let mut selection = Self::default();

        let command = command_line::subcommand_index(words).map(|index| words[index].as_ref());
        if command == Some("bench") {
            selection.profile = Some("bench".to_owned());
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
            let Some(flag) = CargoFlag::parse(word) else {
                continue;
            };
            let mut value = || flag.take_value(&mut words);
            match flag.name {
                "p" | "package" => selection.packages.push(format!("--package={}", value())),
                "exclude" => selection.packages.push(format!("--exclude={}", value())),
                "workspace" | "all" => selection.packages.push("--workspace".to_owned()),
                "F" | "features" => selection.features.push(format!("--features={}", value())),
                "all-features" | "no-default-features" => selection.features.push(word.to_owned()),
                "m" | "manifest-path" => selection.manifest = Some(value().into()),
                "config" => selection.config_flags.push(format!("--config={}", value())),
                "Z" => selection.config_flags.push(format!("-Z{}", value())),
                name if name == profile_flag => selection.profile = Some(value().to_owned()),
                _ => {}
            }
        }
        selection
    }

    /// Returns the selection of this run. If the runner's arguments do not describe the build, only
    /// the features of `tested_package` are known. Returns `None` if those are unknown, too.
    pub(super) fn from_runner(runner: &RunnerInvocation, tested_package: &str) -> Option<Self> {
        let Some(words) = command_line::expanded_arguments(runner) else {
            let mut words = test_target::own_feature_flags(tested_package)?;
            words.push(format!("--package={tested_package}"));
            return Some(Self::parse(&words));
        };

        let mut run = Self::parse(&words);
        run.is_from_runner = true;
        run.directory = runner
            .directory
            .clone()
            .or_else(|| path_from_env("PWD"))
            .filter(|directory| directory.is_dir());
        run.resolve_config_files();
        Some(run)
    }

    /// Resolves the files that `--config` names against the directory of the command, because a
    /// build with the caller's arguments may have another working directory.
    fn resolve_config_files(&mut self) {
        let Some(directory) = &self.directory else {
            return;
        };

        for flag in &mut self.config_flags {
            let Some(value) = flag.strip_prefix("--config=") else {
                continue;
            };
            let file = directory.join(value);
            if file.is_file() {
                *flag = format!("--config={}", file.display());
            }
        }
    }

    pub(super) fn package_and_feature_flags(&self) -> Vec<String> {
        [&self.packages[..], &self.features].concat()
    }

    /// Returns the flags for a build of a binary in which `members` have the features of this run.
    /// `caller_packages` has the flags for packages that the caller of `cargo_bin` has passed.
    ///
    /// The flags name single features, because `cargo build` ignores dev-dependencies, and so would
    /// miss the features that pass through them.
    ///
    /// Returns `None` if `members` does not describe a run of `tested_package`.
    pub(super) fn flags_for_binary(
        &self,
        members: &[BuiltMember<'_>],
        tested_package: &str,
        caller_packages: &[String],
    ) -> Option<Vec<String>> {
        if !selects_package(members, tested_package) {
            return None;
        }
        let selects_binary = members
            .iter()
            .any(|member| member.is_selected && member.has_binary);

        let mut flags = Vec::new();
        if !caller_packages.is_empty() {
            // The caller selects the packages, so add only features. The run's switches, such as
            // `--all-features`, apply only if the run selects the binary's package.
            if selects_binary {
                flags.extend(self.feature_switches().cloned());
            }
            let chosen_members = members
                .iter()
                .filter(|member| is_chosen_by_caller(member, caller_packages));
            flags.extend(feature_flags(chosen_members));
        } else if selects_binary {
            // The run's own flags select the binary's package, so repeat them.
            flags.extend(self.package_and_feature_flags());
            let other_selected_members = members
                .iter()
                .filter(|member| member.is_selected && member.name != tested_package);
            flags.extend(feature_flags(other_selected_members));
        } else {
            // As in cargo, a flag such as `--all-features` does not apply to a package that the run
            // does not select.
            flags.push("--workspace".to_owned());
            flags.extend(feature_flags(members));
        }
        Some(flags)
    }

    /// Returns `--all-features` and `--no-default-features`, if the command has them.
    fn feature_switches(&self) -> impl Iterator<Item = &String> {
        self.features
            .iter()
            .filter(|flag| !flag.starts_with("--features"))
    }
}

/// Whether the caller's flags name `member`. A leading `--workspace` stands for the member that has
/// the binary.
fn is_chosen_by_caller(member: &BuiltMember<'_>, caller_packages: &[String]) -> bool {
    let is_named = caller_packages.contains(&format!("--package={}", member.name));
    let chooses_workspace = caller_packages
        .first()
        .is_some_and(|flag| flag == "--workspace");
    is_named || (chooses_workspace && member.has_binary)
}

#[cfg(test)]
mod tests {
    use super::super::dependency_tree::parse_built_members;
    use super::super::query;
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
    fn the_manifest_has_a_long_and_a_short_flag() {
        for line in [
            "test --manifest-path kv/Cargo.toml",
            "test -m kv/Cargo.toml",
            "test -rmkv/Cargo.toml",
        ] {
            let manifest = BuildSelection::parse(&words(line)).manifest;
            assert_eq!(manifest, Some("kv/Cargo.toml".into()), "{line}");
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
            let run = BuildSelection::parse(&words(run));
            let tree = format!("0|slow|e2e v1 (/e2e)\n{line}");
            let built = parse_built_members(&tree, &members, "kvd");
            assert_eq!(
                run.flags_for_binary(&built, "e2e", &words(chosen)),
                Some(words(expected))
            );
            assert_eq!(run.flags_for_binary(&built, "other", &[]), None);
        }
    }
}
