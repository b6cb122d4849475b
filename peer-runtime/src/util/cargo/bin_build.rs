//! The command that builds a binary of the workspace as this executable was built, and the reading
//! of its output.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use serde::Deserialize;

use super::directories::{ARCHIVE, Profile, path_in};
use super::programs::NOT_BUILT;
use super::selection::Selection;

/// How to get one binary.
#[derive(Debug)]
pub(crate) struct BinBuild<'a> {
    name: &'a Path,
    /// The caller's arguments for cargo.
    extra: &'a [OsString],
    /// The arguments of the cargo or nextest that runs the tests. Empty if there is none.
    runner: Vec<String>,
    built: Profile<'static>,
    output: Profile<'static>,
}

/// The arguments and the working directory of cargo.
pub(crate) struct Invocation {
    pub(crate) args: Vec<OsString>,
    pub(crate) directory: Option<PathBuf>,
}

impl<'a> BinBuild<'a> {
    /// Returns `None` if this executable is not inside a cargo directory.
    pub(crate) fn of(name: &'a Path, extra: &'a [OsString], runner: Vec<String>) -> Option<Self> {
        Some(Self {
            name,
            extra,
            runner,
            built: Profile::own()?,
            output: Profile::own_output()?,
        })
    }

    /// The folder that has the records and the results of all builds.
    pub(crate) fn folder(&self) -> PathBuf {
        self.output.0.join("peer-bins")
    }

    /// Returns the path of cargo, or the reason why no build is possible.
    pub(crate) fn cargo(&self) -> Result<PathBuf, String> {
        if self
            .output
            .root()
            .is_some_and(|root| root.join(ARCHIVE).exists())
        {
            return Err("the tests run from an archive".to_owned());
        }
        let written = [self.output.0, self.built.0, &self.folder()];
        if let Some(folder) = written
            .iter()
            .find(|it| it.exists() && access(**it, Access::WRITE_OK).is_err())
        {
            return Err(format!("this user cannot write to `{}`", folder.display()));
        }
        let search = env::var_os("PATH").unwrap_or_default();
        let mut candidates = path_in("CARGO")
            .into_iter()
            .chain(env::split_paths(&search).map(|it| it.join("cargo")));
        // Without cargo's variables, the directory of the test is the only hint of the workspace.
        let has_manifest = package_directory().is_some() || Path::new("Cargo.toml").exists();
        let cargo =
            candidates.find(|cargo| cargo.is_file() && access(cargo, Access::EXEC_OK).is_ok());
        cargo
            .filter(|_| has_manifest)
            .ok_or_else(|| "cargo cannot run here".to_owned())
    }

    /// Returns where an earlier build has put the executable, and records that it stands in for a
    /// build.
    pub(crate) fn use_prebuilt(&self) -> PathBuf {
        let program = self.output.0.join(self.name);
        let is_of_run = ["CARGO", "NEXTEST"]
            .iter()
            .any(|it| path_in(&format!("{it}_BIN_EXE_{}", self.name.display())).is_some());
        let run = if is_of_run || self.runner.is_empty() {
            None
        } else {
            Selection::of_run(&self.runner)
        };
        NOT_BUILT.lock().insert(
            program.clone(),
            run.map(|run| run.features.join(" "))
                .filter(|it| !it.is_empty()),
        );
        program
    }

    /// Fails if the run has flags for features, and cargo does not say what they mean for the
    /// binary.
    pub(crate) fn invocation(&self) -> Result<Invocation, String> {
        let chosen = Selection::parse(
            &self
                .extra
                .iter()
                .map(|word| word.to_string_lossy())
                .collect::<Vec<_>>(),
        );
        let directory = package_directory();
        let mut flags =
            Vec::from_iter(chosen.packages.is_empty().then(|| "--workspace".to_owned()));
        if chosen.features.is_empty()
            && chosen.manifest.is_none()
            && directory.is_some()
            && let Some(run) = Selection::of_run(&self.runner)
        {
            // Even without flags, a dev-dependency may enable features.
            if let Some((selected, start)) =
                run.for_binary(&self.name.to_string_lossy(), &chosen.packages)
            {
                flags = selected;
                // The working directory stays, because the caller's arguments may have relative
                // paths.
                flags.push(format!(
                    "--manifest-path={}",
                    start.join("Cargo.toml").display()
                ));
            } else if !run.features.is_empty() {
                let flags = [run.packages, run.features].concat().join(" ");
                return Err(format!(
                    "`cargo tree {flags}` does not show the features of this run; name those of \
                     the binary: `({:?}, [\"--features\", \"..\"])`",
                    self.name
                ));
            }
        }
        Ok(Invocation {
            args: self.arguments(&flags),
            directory,
        })
    }

    fn arguments(&self, selection: &[String]) -> Vec<OsString> {
        let mut flags = vec!["build", "--message-format=json-render-diagnostics"];
        flags.extend(selection.iter().map(String::as_str));
        // The profiles `dev` and `test` share the directory `debug`.
        flags.extend([
            "--profile",
            if self.built.name() == "debug" {
                "test"
            } else {
                self.built.name()
            },
        ]);
        flags.extend(
            self.built
                .platform()
                .into_iter()
                .flat_map(|platform| ["--target", platform]),
        );
        // A separate target directory protects the run's executables, and the common build
        // directory saves compiling the dependencies again. Cargo ignores this setting before 1.91,
        // and has no way to escape a brace in it.
        let common = self
            .built
            .root()
            .and_then(Path::to_str)
            .filter(|root| !root.contains(['{', '}', '\'']));
        let (config, target) = (
            common.map(|root| format!("build.build-dir='{root}'")),
            self.folder().join("target"),
        );
        flags.extend(config.iter().flat_map(|config| ["--config", config]));
        let paths = [
            OsStr::new("--target-dir"),
            target.as_ref(),
            "--bin".as_ref(),
            self.name.as_ref(),
        ];
        flags
            .into_iter()
            .map(OsStr::new)
            .chain(paths)
            .map(OsStr::to_owned)
            .chain(self.extra.iter().cloned())
            .collect()
    }
}

fn package_directory() -> Option<PathBuf> {
    path_in("CARGO_MANIFEST_DIR").filter(|package| package.join("Cargo.toml").exists())
}

/// Whether cargo sets this variable to describe the package of a test.
pub(crate) fn is_of_package(variable: &OsStr) -> bool {
    let prefixes = [
        "CARGO_PKG_",
        "CARGO_MANIFEST_",
        "CARGO_BIN_",
        "CARGO_CRATE_",
        "CARGO_PRIMARY_",
    ];
    variable == "OUT_DIR"
        || prefixes
            .iter()
            .any(|prefix| variable.as_encoded_bytes().starts_with(prefix.as_bytes()))
}

/// Returns the last executable in the JSON messages of `cargo build`.
pub(crate) fn executable_in(messages: &str) -> Option<PathBuf> {
    #[derive(Deserialize)]
    struct Message {
        executable: Option<String>,
    }
    messages.lines().rev().find_map(|line| {
        let mut unescaped = vec![0; line.len()];
        serde_json_core::from_str_escaped::<Message>(line, &mut unescaped)
            .ok()?
            .0
            .executable
            .map(PathBuf::from)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_build_has_the_profile_of_the_test_and_the_arguments_of_the_user() {
        let line = |built: &'static str, output: &'static str, extra: &[&str]| {
            let extra: Vec<OsString> = extra.iter().map(Into::into).collect();
            let (built, output) = (Profile(built.as_ref()), Profile(output.as_ref()));
            let build = BinBuild {
                name: "kv".as_ref(),
                extra: &extra,
                runner: Vec::new(),
                built,
                output,
            };
            build.arguments(&Vec::from_iter(
                extra.is_empty().then(|| "--workspace".to_owned()),
            ))[2..]
                .join(" ".as_ref())
                .into_string()
                .unwrap()
        };
        assert_eq!(
            line("/t/debug", "/t/debug", &[]),
            "--workspace --profile test --config build.build-dir='/t' --target-dir \
             /t/debug/peer-bins/target --bin kv"
        );
        assert_eq!(
            line("/b/ci", "/t/ci", &["-p", "server"]),
            "--profile ci --config build.build-dir='/b' --target-dir /t/ci/peer-bins/target --bin \
             kv -p server"
        );
    }

    #[test]
    fn the_messages_name_the_executable() {
        let messages = r#"ut":"cut off"}
{"reason":"compiler-artifact","target":{"kind":["lib"]},"executable":null,"fresh":true}
{"reason":"compiler-artifact","target":{"kind":["bin"]},"executable":"/a \"b\"/debug/kv","fresh":true}
{"reason":"build-finished","success":true}"#;
        assert_eq!(executable_in(messages), Some("/a \"b\"/debug/kv".into()));
        assert_eq!(
            executable_in(r#"{"reason":"build-finished","success":true}"#),
            None
        );
    }
}
