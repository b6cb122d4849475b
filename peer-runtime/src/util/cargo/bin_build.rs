//! The command that builds a binary of the workspace as this executable was built, and the reading
//! of its output.

use std::env;
use std::ffi::{OsStr, OsString};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use peer_base::util::setting;
use rustix::fs::{Access, access};
use serde::Deserialize;

use super::directories::{ARCHIVE, Profile, path_in};
use super::private_layout;
use super::programs::NOT_BUILT;
use super::runner::Runner;
use super::selection::Selection;
use super::workspace::Workspace;

/// How to get one binary.
#[derive(Debug)]
pub(crate) struct BinBuild<'a> {
    name: &'a Path,
    /// The caller's arguments for cargo.
    extra: &'a [OsString],
    runner: &'a Runner,
    built: Profile<'a>,
    output: Profile<'a>,
}

/// Where the executable comes from.
pub(crate) enum Source {
    /// The runner has built this file with these flags.
    Run {
        program: PathBuf,
        flags: Vec<String>,
    },
    /// Cargo must build it.
    Build {
        args: Vec<OsString>,
        directory: PathBuf,
    },
}

impl<'a> BinBuild<'a> {
    /// Returns `None` if this executable is no doctest, and is not inside a cargo directory.
    pub(crate) fn of(name: &'a Path, extra: &'a [OsString], runner: &'a Runner) -> Option<Self> {
        let built = Profile::own().or_else(|| runner.profile_of_doctest())?;
        Some(Self {
            name,
            extra,
            runner,
            built,
            output: Profile::own_output().unwrap_or(built),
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
        let run = if self.announced().is_some() || self.runner.arguments.is_empty() {
            None
        } else {
            Selection::of_run(
                self.runner,
                &setting::text("CARGO_PKG_NAME").unwrap_or_default(),
            )
        };
        NOT_BUILT.lock().insert(
            program.clone(),
            run.map(|run| run.features.join(" "))
                .filter(|it| !it.is_empty()),
        );
        program
    }

    /// Returns the path that the runner names for the binary. Older runners name none.
    fn announced(&self) -> Option<PathBuf> {
        ["CARGO", "NEXTEST"]
            .iter()
            .find_map(|it| path_in(&format!("{it}_BIN_EXE_{}", self.name.display())))
    }

    /// Fails if the run has flags for features, and cargo does not say what they mean for the
    /// binary.
    pub(crate) fn source(&self) -> Result<Source, String> {
        let name = self.name.to_string_lossy();
        let package = package_directory()
            .or_else(|| env::current_dir().ok())
            .unwrap_or_default();
        let workspace = Workspace::read(self.runner, &package);
        let tested = match &workspace {
            Some(workspace) => workspace.tested.clone(),
            None => setting::text("CARGO_PKG_NAME").unwrap_or_default(),
        };
        let run = Selection::of_run(self.runner, &tested);
        if let Some(run) = &run
            && let Some(workspace) = &workspace
            && let Some(program) = self.built_by_runner(run, workspace)
        {
            let flags = [&run.packages[..], &run.features, &run.settings].concat();
            return Ok(Source::Run { program, flags });
        }

        let chosen = self.chosen();
        let mut selection =
            Vec::from_iter(chosen.packages.is_empty().then(|| "--workspace".to_owned()));
        if chosen.manifest.is_none() {
            selection.push(format!(
                "--manifest-path={}",
                package.join("Cargo.toml").display()
            ));
        }
        if chosen.features.is_empty()
            && chosen.manifest.is_none()
            && let Some(run) = &run
        {
            // Even without flags, a dev-dependency may enable features.
            if let Some(resolved) = workspace.as_ref().and_then(|it| it.resolve(run))
                && let Some(flags) = resolved.plain_flags(&name, &chosen.packages)
            {
                selection = if self.extra.is_empty() {
                    resolved.reusing_flags(&name).unwrap_or(flags)
                } else {
                    flags
                };
            } else if !run.features.is_empty() {
                let flags = [&run.packages[..], &run.features].concat().join(" ");
                return Err(format!(
                    "`cargo tree {flags}` does not show the features of this run; name those of \
                     the binary: `({:?}, [\"--features\", \"..\"])`",
                    self.name
                ));
            }
        }

        let run = run.unwrap_or_default();
        // The caller's paths are relative to the tested package.
        let has_paths = chosen.manifest.is_some() || !chosen.settings.is_empty();
        Ok(Source::Build {
            args: self.arguments(&selection, &run),
            directory: run.directory.filter(|_| !has_paths).unwrap_or(package),
        })
    }

    /// Reads the caller's arguments.
    fn chosen(&self) -> Selection {
        let extra = Vec::from_iter(self.extra.iter().map(|word| word.to_string_lossy()));
        Selection::parse(&extra)
    }

    /// Returns the executable if the runner has built it for this run. Asking cargo would compile
    /// a package again whose build script is never fresh.
    fn built_by_runner(&self, run: &Selection, workspace: &Workspace<'_>) -> Option<PathBuf> {
        let is_built = self.extra.is_empty()
            && self.runner.includes_this_process
            && run.is_of_runner
            && workspace.builds_with_test(self.name.to_str()?);
        if !is_built {
            return None;
        }
        let program = self.output.0.join(self.name).canonicalize().ok()?;
        if let Some(announced) = self.announced()
            && announced.canonicalize().ok()? != program
        {
            return None;
        }

        // Another cargo may have replaced the file since the run began.
        private_layout::is_built_like_this_test(&program, self.built.0, &workspace.tested)?
            .then_some(program)
    }

    /// Returns the target directory and the build directory.
    fn directories(&self) -> (PathBuf, Option<PathBuf>) {
        let settings = self.chosen().settings;
        if settings.is_empty() {
            // A separate target directory protects the run's executables, and the common build
            // directory saves compiling the dependencies again.
            return (
                self.folder().join("target"),
                self.built.root().map(Path::to_owned),
            );
        }

        // Cargo would overwrite what it has compiled with other settings.
        let mut hasher = DefaultHasher::new();
        settings.hash(&mut hasher);
        let own = self
            .folder()
            .join(format!("target-{:016x}", hasher.finish()));
        (own.clone(), Some(own))
    }

    fn arguments(&self, selection: &[String], run: &Selection) -> Vec<OsString> {
        let mut flags = vec!["build", "--message-format=json-render-diagnostics"];
        flags.extend(selection.iter().chain(&run.settings).map(String::as_str));
        // Two profiles share each of the directories `debug` and `release`.
        let profile = match (self.built.name(), run.profile.as_deref()) {
            ("debug", Some("dev")) => "dev",
            ("debug", _) => "test",
            ("release", Some("bench")) => "bench",
            (directory, _) => directory,
        };
        flags.extend(["--profile", profile]);
        flags.extend(
            self.built
                .platform()
                .into_iter()
                .flat_map(|platform| ["--target", platform]),
        );
        let (target, build) = self.directories();
        // Cargo ignores this setting before 1.91, and has no way to escape a brace in it.
        let config = build
            .as_deref()
            .and_then(Path::to_str)
            .filter(|build| !build.contains(['{', '}', '\'']))
            .map(|build| format!("build.build-dir='{build}'"));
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

/// Returns the last executable of a binary target in the JSON messages of `cargo build`.
pub(crate) fn executable_in(messages: &str) -> Option<PathBuf> {
    #[derive(Deserialize)]
    struct Message {
        target: Option<Target>,
        executable: Option<String>,
    }
    #[derive(Deserialize)]
    struct Target {
        kind: Vec<String>,
    }
    messages.lines().rev().find_map(|line| {
        let mut unescaped = vec![0; line.len()];
        let (message, _) =
            serde_json_core::from_str_escaped::<Message>(line, &mut unescaped).ok()?;
        let is_binary = message.target.is_none_or(|target| target.kind == ["bin"]);
        message.executable.filter(|_| is_binary).map(PathBuf::from)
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
                runner: &Runner::default(),
                built,
                output,
            };
            let selection = Vec::from_iter(extra.is_empty().then(|| "--workspace".to_owned()));
            build.arguments(&selection, &Selection::default())[2..]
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
{"reason":"compiler-artifact","target":{"kind":["example"]},"executable":"/debug/examples/kv"}
{"reason":"build-finished","success":true}"#;
        assert_eq!(executable_in(messages), Some("/a \"b\"/debug/kv".into()));
        assert_eq!(
            executable_in(r#"{"reason":"build-finished","success":true}"#),
            None
        );
    }
}
