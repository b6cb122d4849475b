//! The command that builds a binary of the workspace as this executable was built, and the reading of its output.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::directories::{ARCHIVE, Profile, output_dir, path_in};

/// How to get one binary.
#[derive(Debug)]
pub(crate) struct BinBuild {
    /// `None` if cargo is missing, or if the tests run from an archive.
    pub(crate) cargo: Option<PathBuf>,
    pub(crate) args: Vec<OsString>,
    pub(crate) directory: Option<PathBuf>,
    /// Where an earlier build has put the executable.
    pub(crate) prebuilt: PathBuf,
}

impl BinBuild {
    /// Returns `None` if this executable is not inside a cargo directory.
    pub(crate) fn of(name: &Path, extra: &[OsString]) -> Option<Self> {
        let (profile, target) = (Profile::own_output()?, output_dir()?);
        let directory = path_in("CARGO_MANIFEST_DIR").filter(|package| package.join("Cargo.toml").exists());
        let search = env::var_os("PATH").unwrap_or_default();
        let mut candidates = path_in("CARGO").into_iter().chain(env::split_paths(&search).map(|it| it.join("cargo")));
        let is_archived = profile.root()?.join(ARCHIVE).exists();
        // Without cargo's variables, the directory of the test is the only hint of the workspace.
        let has_manifest = directory.is_some() || Path::new("Cargo.toml").exists();
        let cargo = candidates.find(|cargo| cargo.is_file()).filter(|_| has_manifest && !is_archived);
        let args = arguments(name, profile, target, extra);
        Some(Self { cargo, args, directory, prebuilt: profile.0.join(name) })
    }
}

fn arguments(name: &Path, profile: Profile<'_>, target: &Path, extra: &[OsString]) -> Vec<OsString> {
    let is_package =
        |flag: &OsString| ["-p", "--package"].iter().any(|it| flag.as_encoded_bytes().starts_with(it.as_bytes()));
    let mut flags = vec!["build", "--message-format=json-render-diagnostics"];
    flags.extend((!extra.iter().any(is_package)).then_some("--workspace"));
    // The profiles `dev` and `test` share the directory `debug`.
    flags.extend(["--profile", if profile.name() == "debug" { "test" } else { profile.name() }]);
    flags.extend(profile.platform().into_iter().flat_map(|platform| ["--target", platform]));
    let paths = [OsStr::new("--target-dir"), target.as_ref(), "--bin".as_ref(), name.as_ref()];
    flags.into_iter().map(OsStr::new).chain(paths).map(OsStr::to_owned).chain(extra.iter().cloned()).collect()
}

/// Whether cargo sets this variable to describe the package of a test.
pub(crate) fn is_of_package(variable: &OsStr) -> bool {
    let prefixes = ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_", "CARGO_CRATE_", "CARGO_PRIMARY_"];
    variable == "OUT_DIR" || prefixes.iter().any(|prefix| variable.as_encoded_bytes().starts_with(prefix.as_bytes()))
}

/// Returns the last executable in the JSON messages of `cargo build`.
pub(crate) fn executable_in(messages: &str) -> Option<PathBuf> {
    #[derive(Deserialize)]
    struct Message {
        executable: Option<String>,
    }
    messages.lines().rev().find_map(|line| {
        let mut unescaped = vec![0; line.len()];
        serde_json_core::from_str_escaped::<Message>(line, &mut unescaped).ok()?.0.executable.map(PathBuf::from)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_build_has_the_profile_of_the_test_and_the_arguments_of_the_user() {
        let line = |profile: &str, extra: &[&str]| {
            let extra: Vec<OsString> = extra.iter().map(Into::into).collect();
            let all = arguments("kv".as_ref(), Profile(profile.as_ref()), "/t".as_ref(), &extra);
            all[2..].join(" ".as_ref()).into_string().unwrap()
        };
        assert_eq!(line("/t/debug", &[]), "--workspace --profile test --target-dir /t --bin kv");
        assert_eq!(line("/t/ci", &["-p", "server"]), "--profile ci --target-dir /t --bin kv -p server");
    }

    #[test]
    fn the_messages_name_the_executable() {
        let messages = r#"ut":"cut off"}
{"reason":"compiler-artifact","target":{"kind":["lib"]},"executable":null,"fresh":true}
{"reason":"compiler-artifact","target":{"kind":["bin"]},"executable":"/a \"b\"/debug/kv","fresh":true}
{"reason":"build-finished","success":true}"#;
        assert_eq!(executable_in(messages), Some("/a \"b\"/debug/kv".into()));
        assert_eq!(executable_in(r#"{"reason":"build-finished","success":true}"#), None);
    }
}
