//! Start options from a `std::process::Command`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::user::UserSpec;

/// If a program name, an argument or a directory contains a NUL byte, `Command` stores this
/// placeholder instead.
const NUL_PLACEHOLDER: &str = "<string-with-nul>";

/// The settings of a `Command` that are visible only in its `Debug` output.
pub(super) struct HiddenCommandSettings {
    pub(super) clears_env: bool,
    pub(super) pipes_input: bool,
    pub(super) user: Option<UserSpec>,
    pub(super) unsupported: Option<UnsupportedCommandSetting>,
}

/// A setting of a `Command` that a peer cannot have.
#[derive(Clone, Copy)]
pub(crate) struct UnsupportedCommandSetting {
    pub(super) description: &'static str,
    pub(super) hint: &'static str,
}

impl HiddenCommandSettings {
    pub(super) fn parse(command: &Command) -> Self {
        // The pretty `Debug` output has one line per field. Strings are quoted and escaped, so no
        // string can be mistaken for a field.
        let text = format!("{command:#?}");
        let lines: Vec<_> = text.lines().map(str::trim).collect();
        let after = |field: &str| {
            lines
                .windows(2)
                .find(|pair| pair[0] == field)
                .map(|pair| pair[1])
        };
        let is_set = |field: &str| after(&format!("{field}: Some(")).is_some();
        let is_file = |stream: &str| after(&format!("{stream}: Some(")) == Some("Fd(");
        let program = lines.iter().find_map(|line| line.strip_prefix("program: "));
        let words = command.get_args().chain([command.get_program()]);
        let has_nul = words
            .chain(command.get_current_dir().map(Path::as_os_str))
            .any(|word| word == NUL_PLACEHOLDER);
        let id = |field: &str| {
            after(&format!("{field}: Some("))?
                .trim_end_matches(',')
                .parse()
                .ok()
        };
        let (uid, gid) = (id("uid"), id("gid"));
        let output = "remove that setting from the `Command`, and read the output with \
                      `Peer::output` or `Peer::wait_for_line`";
        let settings = [
            (has_nul, "a NUL byte", "remove it"),
            (
                is_set("groups"),
                "`groups`",
                "remove that setting from the `Command`, and set the option `user`",
            ),
            (
                after("args: [")
                    .zip(program)
                    .is_some_and(|(first, program)| first != program),
                "`arg0`",
                "instead of setting `arg0`, start the program through a symbolic link with that \
                 name",
            ),
            (
                is_file("stdin"),
                "a file or pipe as `stdin`",
                "set `Stdio::piped()`, and write with `Peer::input`",
            ),
            (is_file("stdout"), "a file or pipe as `stdout`", output),
            (is_file("stderr"), "a file or pipe as `stderr`", output),
        ];
        Self {
            clears_env: lines.contains(&"clear: true,"),
            pipes_input: after("stdin: Some(") == Some("MakePipe,"),
            user: uid.or(gid).map(|_| UserSpec::FromCommand { uid, gid }),
            unsupported: settings.into_iter().find_map(|(is, description, hint)| {
                is.then_some(UnsupportedCommandSetting { description, hint })
            }),
        }
    }
}

/// The program's path as seen from the origin's directory. A `Command` resolves a relative path
/// against its own `current_dir`, so that directory is prepended.
pub(super) fn program_path(command: &Command) -> PathBuf {
    let program = Path::new(command.get_program());
    let is_path = program.as_os_str().as_encoded_bytes().contains(&b'/');
    command
        .get_current_dir()
        .filter(|_| is_path)
        .map_or_else(|| program.to_owned(), |dir| dir.join(program))
}

/// The environment variables that `command` sets or removes.
pub(super) fn env_changes(command: &Command) -> impl Iterator<Item = (OsString, Option<OsString>)> {
    command
        .get_envs()
        .map(|(name, value)| (name.to_owned(), value.map(ToOwned::to_owned)))
}
