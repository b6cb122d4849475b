//! Small tools for files, logs and cargo's directories. The general tools are in `peer-base`.

pub(crate) mod bazel;
pub(crate) mod bounded_log;
pub(crate) mod cargo;
pub(crate) mod files;
pub(crate) mod process_ancestry;
#[cfg(test)]
pub(crate) mod test_files;
