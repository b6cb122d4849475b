//! The node that ran the workload, as the checks use it.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use peer_base::util::name::random_name;
use peer_runtime::options::{StartOptions, is_server, mentions_directory};
use peer_runtime::resources::is_scope_temp_dir;

pub(super) struct Original {
    options: StartOptions,
    directory: PathBuf,
    /// Whether two processes with the options could get in each other's way.
    is_exclusive: bool,
    /// Whether a check has started a process with exclusive options, so that checks must run one at
    /// a time.
    is_serial: AtomicBool,
}

/// Keeps the directory of the original node under another name. A check that reaches for it by
/// mistake would otherwise find all the data there, and pass.
pub(super) struct Hidden {
    directory: PathBuf,
    /// `None` once the directory was restored.
    aside: Option<PathBuf>,
}

impl Original {
    /// `given` is the path of the node's directory as the test knows it, which may be a symbolic
    /// link.
    pub(super) fn new(options: &StartOptions, given: &Path, is_serial: bool) -> io::Result<Self> {
        let directory = given.canonicalize()?;
        let is_exclusive = is_serial
            || is_server(options)
            || mentions_directory(options, given)
            || mentions_directory(options, &directory);
        // The crash state has the files already, unless the workload has deleted them.
        let options = options.clone().files(Vec::<PathBuf>::new());
        Ok(Self {
            options,
            directory,
            is_exclusive,
            is_serial: AtomicBool::new(false),
        })
    }

    pub(super) fn hide(&self) -> io::Result<Hidden> {
        let aside = self.directory.with_file_name(random_name("workload"));
        fs::rename(&self.directory, &aside).map(|()| Hidden {
            directory: self.directory.clone(),
            aside: Some(aside),
        })
    }

    /// Whether the directory was moved for another user, who must also be able to reach each crash
    /// state.
    pub(super) fn is_in_scope_temp_dir(&self) -> bool {
        self.directory.parent().is_some_and(is_scope_temp_dir)
    }

    pub(super) fn is_serial(&self) -> bool {
        self.is_serial.load(Ordering::Relaxed)
    }

    /// Returns the options that start the same program on the crash state in `state`. If they may
    /// name the original directory, its path leads to `state` from now on.
    pub(super) fn options_for(&self, state: &Path) -> io::Result<StartOptions> {
        if !self.is_exclusive {
            let mut options = self.options.clone();
            options.network = None;
            return Ok(options);
        }
        self.is_serial.store(true, Ordering::Relaxed);
        vacate(&self.directory)?;
        symlink(state, &self.directory).map(|()| self.options.clone())
    }
}

impl Hidden {
    /// Gives the directory its name back. After an error, it stays in the test's directory under
    /// its other name.
    pub(super) fn restore(&mut self) -> io::Result<()> {
        let Some(aside) = self.aside.take() else {
            return Ok(());
        };
        vacate(&self.directory)
            .and_then(|()| fs::rename(&aside, &self.directory))
            .map_err(|error| {
                let cause = if error.kind() == io::ErrorKind::DirectoryNotEmpty {
                    format!(
                        "a check has written into {:?}, but must use `state.directory()`",
                        self.directory
                    )
                } else {
                    error.to_string()
                };
                io::Error::new(
                    error.kind(),
                    format!("{cause}; the files of the workload are in {aside:?}"),
                )
            })
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        // The exploration was cancelled or has panicked, so no caller waits for this result.
        let _ = self.restore();
    }
}

/// Frees the path of the hidden directory. It may have the link to a state, or an empty directory
/// that `Peer::priv_dir` has made. A directory with files is an error: it may be the original one,
/// which is back in its place.
fn vacate(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
