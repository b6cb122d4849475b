//! The directories that Bazel gives to a test. Its test encyclopedia asks a test to write nowhere
//! else, except for sockets whose path would be too long.

use std::path::PathBuf;

/// The directory whose files Bazel keeps as the outputs of the test.
pub fn outputs_dir() -> Option<PathBuf> {
    absolute_path_from("TEST_UNDECLARED_OUTPUTS_DIR")
}

/// The private temporary directory of the test.
pub(crate) fn temp_dir() -> Option<PathBuf> {
    absolute_path_from("TEST_TMPDIR")
}

/// Bazel's paths are absolute, so any other value has another meaning.
fn absolute_path_from(variable: &str) -> Option<PathBuf> {
    let path = PathBuf::from(std::env::var_os(variable)?);
    path.is_absolute().then_some(path)
}
