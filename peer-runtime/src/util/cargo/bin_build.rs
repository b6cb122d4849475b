//! The command that builds a binary of the workspace as this executable was built, and the reading
//! of its output.

use std::env;
use std::ffi::{OsStr, OsString};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use peer_base::util::setting;
use rustix::fs::{Access, access};
use serde::Deserialize;

use super::directories::{ARCHIVE_METADATA, ProfileDir, path_from_env};
use super::private_layout;
use super::programs::PREBUILT_PROGRAMS;
use super::runner::RunnerInvocation;
use super::selection::BuildSelection;
use super::workspace::CargoWorkspace;

/// How to get one binary.
#[derive(Debug)]
pub(crate) struct BinBuild<'a> {
    name: &'a Path,
    /// The caller's arguments for cargo.
    extra_args: &'a [OsString],
    runner: &'a RunnerInvocation,
    build_profile_dir: ProfileDir<'a>,
    output_profile_dir: ProfileDir<'a>,
}

/// Where the executable comes from.
pub(crate) enum BinSource {
    /// The runner has built this file with these flags.
    BuiltByRunner {
        program: PathBuf,
        flags: Vec<String>,
    },
    /// Cargo must build it.
    NeedsBuild {
        args: Vec<OsString>,
        directory: PathBuf,
    },
}

impl<'a> BinBuild<'a> {
    /// Returns `None` if this executable is no doctest, and is not inside a cargo directory.
    pub(crate) fn new(
        name: &'a Path,
        extra: &'a [OsString],
        runner: &'a RunnerInvocation,
    ) -> Option<Self> {
        let built = ProfileDir::own().or_else(|| runner.profile_of_doctest())?;
        Some(Self {
            name,
            extra_args: extra,
            runner,
            build_profile_dir: built,
            output_profile_dir: ProfileDir::own_output().unwrap_or(built),
        })
    }

    /// The folder that has the records and the results of all builds.
    pub(crate) fn bins_dir(&self) -> PathBuf {
        self.output_profile_dir.0.join("peer-bins")
    }

    /// Returns the path of cargo, or the reason why no build is possible.
    pub(crate) fn find_cargo(&self) -> Result<PathBuf, String> {
        if self
            .output_profile_dir
            .root()
            .is_some_and(|root| root.join(ARCHIVE_METADATA).exists())
        {
            return Err("the tests run from an archive".to_owned());
        }
        let written = [
            self.output_profile_dir.0,
            self.build_profile_dir.0,
            &self.bins_dir(),
        ];
        if let Some(folder) = written
            .iter()
            .find(|it| it.exists() && access(**it, Access::WRITE_OK).is_err())
        {
            return Err(format!("this user cannot write to `{}`", folder.display()));
        }
        let search = env::var_os("PATH").unwrap_or_default();
        let mut candidates = path_from_env("CARGO")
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
        let program = self.output_profile_dir.0.join(self.name);
        let run = if self.path_from_runner().is_some() || self.runner.arguments.is_empty() {
            None
        } else {
            BuildSelection::from_runner(
                self.runner,
                &setting::read_text("CARGO_PKG_NAME").unwrap_or_default(),
            )
        };
        PREBUILT_PROGRAMS.lock().insert(
            program.clone(),
            run.map(|run| run.features.join(" "))
                .filter(|it| !it.is_empty()),
        );
        program
    }

    /// Returns the path that the runner names for the binary. Older runners name none.
    fn path_from_runner(&self) -> Option<PathBuf> {
        ["CARGO", "NEXTEST"]
            .iter()
            .find_map(|it| path_from_env(&format!("{it}_BIN_EXE_{}", self.name.display())))
    }

    /// Fails if the run has flags for features, and cargo does not say what they mean for the
    /// binary.
    pub(crate) fn choose_source(&self) -> Result<BinSource, String> {
        let name = self.name.to_string_lossy();
        let package = package_directory()
            .or_else(|| env::current_dir().ok())
            .unwrap_or_default();
        let workspace = CargoWorkspace::read(self.runner, &package);
        let tested = match &workspace {
            Some(workspace) => workspace.tested_package.clone(),
            None => setting::read_text("CARGO_PKG_NAME").unwrap_or_default(),
        };
        let run = BuildSelection::from_runner(self.runner, &tested);
        if let Some(run) = &run
            && let Some(workspace) = &workspace
            && let Some(program) = self.built_by_runner(run, workspace)
        {
            let flags = [&run.packages[..], &run.features, &run.config_flags].concat();
            return Ok(BinSource::BuiltByRunner { program, flags });
        }

        let chosen = self.caller_selection();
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
                selection = if self.extra_args.is_empty() {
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
        let has_paths = chosen.manifest.is_some() || !chosen.config_flags.is_empty();
        Ok(BinSource::NeedsBuild {
            args: self.cargo_arguments(&selection, &run),
            directory: run.directory.filter(|_| !has_paths).unwrap_or(package),
        })
    }

    /// Reads the caller's arguments.
    fn caller_selection(&self) -> BuildSelection {
        let extra = Vec::from_iter(self.extra_args.iter().map(|word| word.to_string_lossy()));
        BuildSelection::parse(&extra)
    }

    /// Returns the executable if the runner has built it for this run. Asking cargo would compile
    /// a package again whose build script is never fresh.
    fn built_by_runner(
        &self,
        run: &BuildSelection,
        workspace: &CargoWorkspace<'_>,
    ) -> Option<PathBuf> {
        let is_built = self.extra_args.is_empty()
            && self.runner.includes_this_process
            && run.is_from_runner
            && workspace.builds_with_test(self.name.to_str()?);
        if !is_built {
            return None;
        }
        let program = self
            .output_profile_dir
            .0
            .join(self.name)
            .canonicalize()
            .ok()?;
        if let Some(announced) = self.path_from_runner()
            && announced.canonicalize().ok()? != program
        {
            return None;
        }

        // Another cargo may have replaced the file since the run began.
        private_layout::is_built_like_this_test(
            &program,
            self.build_profile_dir.0,
            &workspace.tested_package,
        )?
        .then_some(program)
    }

    /// Returns the target directory and the build directory.
    fn directories(&self) -> (PathBuf, Option<PathBuf>) {
        let settings = self.caller_selection().config_flags;
        if settings.is_empty() {
            // A separate target directory protects the run's executables, and the common build
            // directory saves compiling the dependencies again.
            return (
                self.bins_dir().join("target"),
                self.build_profile_dir.root().map(Path::to_owned),
            );
        }

        // Cargo would overwrite what it has compiled with other settings.
        let mut hasher = DefaultHasher::new();
        settings.hash(&mut hasher);
        let own = self
            .bins_dir()
            .join(format!("target-{:016x}", hasher.finish()));
        (own.clone(), Some(own))
    }

    fn cargo_arguments(&self, selection: &[String], run: &BuildSelection) -> Vec<OsString> {
        let mut flags = vec!["build", "--message-format=json-render-diagnostics"];
        flags.extend(
            selection
                .iter()
                .chain(&run.config_flags)
                .map(String::as_str),
        );
        // Two profiles share each of the directories `debug` and `release`.
        let profile = match (self.build_profile_dir.name(), run.profile.as_deref()) {
            ("debug", Some("dev")) => "dev",
            ("debug", _) => "test",
            ("release", Some("bench")) => "bench",
            (directory, _) => directory,
        };
        flags.extend(["--profile", profile]);
        flags.extend(
            self.build_profile_dir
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
            .chain(self.extra_args.iter().cloned())
            .collect()
    }
}

fn package_directory() -> Option<PathBuf> {
    path_from_env("CARGO_MANIFEST_DIR").filter(|package| package.join("Cargo.toml").exists())
}

/// Returns the last executable of a binary target in the JSON messages of `cargo build`.
pub(crate) fn parse_built_executable(messages: &str) -> Option<PathBuf> {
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
            let (built, output) = (ProfileDir(built.as_ref()), ProfileDir(output.as_ref()));
            let build = BinBuild {
                name: "kv".as_ref(),
                extra_args: &extra,
                runner: &RunnerInvocation::default(),
                build_profile_dir: built,
                output_profile_dir: output,
            };
            let selection = Vec::from_iter(extra.is_empty().then(|| "--workspace".to_owned()));
            build.cargo_arguments(&selection, &BuildSelection::default())[2..]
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
        assert_eq!(
            parse_built_executable(messages),
            Some("/a \"b\"/debug/kv".into())
        );
        assert_eq!(
            parse_built_executable(r#"{"reason":"build-finished","success":true}"#),
            None
        );
    }
}
