//! Which tests a run has selected, as far as the documented arguments of its runner say so.
//!
//! `cargo nextest list` could resolve every selection. But it builds first, so after an edit it
//! would replace the executables of the running tests.

use std::collections::HashSet;
use std::sync::LazyLock;
use std::{env, fs, io};

use peer_runtime::os::processes;
use peer_runtime::util::cargo;

use crate::declare::{Group, TESTS};

/// The options of libtest and `peer::main!()` that take a value, besides `--skip`.
const LIBTEST_OPTIONS: &str =
    "--logfile --test-threads --color --format --shuffle-seed -Z -j --jobs --junit";

/// The arguments of nextest that leave out no test of an executable that runs: with a value, and
/// without one.
const NEXTEST_OPTIONS: &str = "-p --package --exclude --bin --example --test --bench -F --features \
                               --build-jobs --cargo-profile --target --target-dir --manifest-path \
                               --cargo-message-format --config -Z -j --jobs --test-threads \
                               --retries --flaky-result --max-fail --no-tests --stress-count \
                               --stress-duration --failure-output --success-output --status-level \
                               --final-status-level --show-progress --max-progress-running \
                               --message-format --color -P --profile --message-format-version \
                               --archive-file --archive-format --extract-to --cargo-metadata \
                               --binaries-metadata --workspace-remap --target-dir-remap \
                               --build-dir-remap --user-config-file";
const NEXTEST_FLAGS: &str = "--workspace --all --lib --bins --examples --tests --benches \
                             --all-targets --all-features --no-default-features -r --release \
                             --frozen --locked --offline --cargo-quiet --cargo-verbose --timings \
                             -v --verbose --fail-fast --ff --no-fail-fast --nff --no-capture \
                             --nocapture --no-output-indent --hide-progress-bar --no-pager \
                             --no-input-handler --extract-overwrite --persist-extract-tempdir \
                             --ignore-rust-version";

#[derive(Debug, Default)]
pub(crate) struct TestFilter {
    filters: Vec<String>,
    skips: Vec<String>,
    is_exact: bool,
    with_ignored: bool,
    only_ignored: bool,
}

impl TestFilter {
    /// The selection of this process.
    pub(crate) fn of_this_process() -> &'static Self {
        static OWN: LazyLock<TestFilter> = LazyLock::new(|| {
            TestFilter::default().with_libtest_args(
                env::args_os()
                    .skip(1)
                    .map(|it| it.to_string_lossy().into_owned()),
            )
        });
        &OWN
    }

    /// The selection of the nextest process `pid`, if it is known.
    pub(crate) fn of_nextest(pid: u32) -> Option<Self> {
        let arguments = processes::arguments(pid)
            .into_iter()
            .map(|it| String::from_utf8_lossy(&it).into_owned());
        let usual = cargo::workspace_root()?.join(".config/nextest.toml");
        Self::parse_nextest(arguments, |file| {
            match fs::read_to_string(file.map_or(&*usual, AsRef::as_ref)) {
                Ok(text) => text.lines().any(|line| {
                    !line.trim_start().starts_with('#') && line.contains("default-filter")
                }),
                Err(error) => file.is_some() || error.kind() != io::ErrorKind::NotFound,
            }
        })
    }

    /// `may_filter` says whether a configuration file, or else the usual one, may have a default
    /// filter. Any argument that is not known here may leave out tests, as `--partition` and `-E`
    /// do.
    fn parse_nextest(
        mut rest: impl Iterator<Item = String>,
        may_filter: impl Fn(Option<&str>) -> bool,
    ) -> Option<Self> {
        let (mut own, mut config, mut has_default) = (Self::default(), None, true);
        rest.next()?;
        while let Some(argument) = rest.next().filter(|it| it != "--") {
            let (name, attached) = split_attached_value(&argument);
            let mut value = || attached.map(str::to_owned).or_else(|| rest.next());
            match name {
                "--run-ignored" => match &*value()? {
                    "all" => own.with_ignored = true,
                    which => own.only_ignored = which != "default",
                },
                // Nextest resolves a relative path in its own directory.
                "--config-file" => config = Some(value().filter(|path| path.starts_with('/'))?),
                "--ignore-default-filter" => has_default = false,
                _ if is_among(name, NEXTEST_OPTIONS) => drop(value()),
                _ if is_among(&argument, NEXTEST_FLAGS) => {}
                _ if name.starts_with('-') => return None,
                _ => own.filters.push(argument),
            }
        }
        let command: Vec<_> = own.filters.drain(..own.filters.len().min(2)).collect();
        let is_run = command == ["nextest", "run"] || command == ["nextest", "r"];
        (is_run && !(has_default && may_filter(config.as_deref())))
            .then(|| own.with_libtest_args(rest))
    }

    fn with_libtest_args(mut self, mut rest: impl Iterator<Item = String>) -> Self {
        while let Some(argument) = rest.next() {
            let (name, attached) = split_attached_value(&argument);
            let mut value = || attached.map(str::to_owned).or_else(|| rest.next());
            match name {
                "--skip" => self.skips.extend(value()),
                "--exact" => self.is_exact = true,
                "--ignored" => self.only_ignored = true,
                "--include-ignored" => self.with_ignored = true,
                _ if is_among(name, LIBTEST_OPTIONS) => drop(value()),
                _ if name.starts_with('-') => {}
                _ => self.filters.push(argument),
            }
        }
        self
    }

    /// The tests that are selected by their exact names.
    pub(crate) fn exact_names(&self) -> &[String] {
        if self.is_exact { &self.filters } else { &[] }
    }

    /// Whether there is only one test, as in a process of nextest.
    pub(crate) fn is_one_test(&self) -> bool {
        self.exact_names().len() == 1
    }

    /// The paths of the selected tests in `group`.
    pub(crate) fn selected_tests_in(&self, group: &Group) -> HashSet<String> {
        let all = TESTS.iter().filter(|test| group.contains(test.module));
        all.filter_map(|test| {
            Some(test.path()).filter(|path| self.selects(path, test.ignore.is_some()))
        })
        .collect()
    }

    fn selects(&self, test: &str, is_ignored: bool) -> bool {
        let matches = |filter: &String| {
            if self.is_exact {
                test == filter
            } else {
                test.contains(filter)
            }
        };
        (self.with_ignored || is_ignored == self.only_ignored)
            && (self.filters.is_empty() || self.filters.iter().any(matches))
            && !self.skips.iter().any(matches)
    }
}

/// Splits `--name=value` and `-nvalue`.
fn split_attached_value(argument: &str) -> (&str, Option<&str>) {
    let parts = match argument.as_bytes() {
        [b'-', b'-', ..] => argument.split_once('='),
        [b'-', _, _, ..] => argument.split_at_checked(2),
        _ => None,
    };
    parts.map_or((argument, None), |(name, value)| (name, Some(value)))
}

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> impl Iterator<Item = String> {
        line.split_whitespace().map(str::to_owned)
    }

    /// The selected tests among `get`, `get_all`, `put`, and the ignored test `slow`.
    fn chosen(selection: TestFilter) -> String {
        let all = ["get", "get_all", "put", "slow"]
            .into_iter()
            .filter(|test| selection.selects(test, *test == "slow"));
        all.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_arguments_of_libtest_select_tests() {
        let of = |line| TestFilter::default().with_libtest_args(words(line));
        for (line, tests) in [
            ("--test-threads 1 --format=terse", "get get_all put"),
            ("get", "get get_all"),
            ("get put --exact", "get put"),
            ("--skip all --skip=put", "get"),
            ("--ignored", "slow"),
            ("--include-ignored l", "get_all slow"),
        ] {
            assert_eq!(chosen(of(line)), tests, "{line}");
        }
        let lines = [
            "--exact get --nocapture",
            "get",
            "--exact get put",
            "--exact --skip get",
        ];
        assert_eq!(
            lines.map(|line| of(line).is_one_test()),
            [true, false, false, false]
        );
    }

    #[test]
    fn the_selection_of_nextest_is_unknown_unless_every_argument_is_understood() {
        let of = |line: &str, may_filter| {
            TestFilter::parse_nextest(words(&format!("cargo-nextest nextest {line}")), |_| {
                may_filter
            })
            .map(chosen)
        };
        for (line, tests) in [
            (
                "--color never run -p put -j2 --retries=1 --workspace",
                "get get_all put",
            ),
            ("run --test put get -- --skip all", "get"),
            ("r --run-ignored only", "slow"),
            ("run --run-ignored=default", "get get_all put"),
            ("run l -- --include-ignored", "get_all slow"),
        ] {
            assert_eq!(
                (of(line, false).as_deref(), of(line, true)),
                (Some(tests), None),
                "{line}"
            );
        }
        assert!(of("run --ignore-default-filter", true).is_some());
        for line in [
            "run --partition count:1/2",
            "run -Eall()",
            "run -rE x",
            "run --new",
            "run --config-file a",
            "bench",
        ] {
            assert_eq!(of(line, false), None, "{line}");
        }
    }
}
