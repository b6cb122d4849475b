//! Whether a spawn on another host creates the working directory of the process.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkingDir {
    /// The relay creates the directory before the spawn.
    Create,
    MustExist,
}
