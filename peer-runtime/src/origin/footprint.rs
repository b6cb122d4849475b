//! Where a peer may have left files.

use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use super::shared::PeerShared;
use crate::api::options::EnvValue;
use crate::diag::state::PeerState;
use crate::process::host::Stay;
use crate::util::cargo;
use crate::util::name;
use crate::util::timeouts::FILE_TIME;

pub(crate) struct Footprint {
    pub(crate) name: String,
    /// `None` on another host.
    pub(crate) pid: Option<u32>,
    /// Its host and its directory there, if the option `on` names the host.
    pub(crate) far: Option<(Stay, PathBuf)>,
    pub(crate) state: PeerState,
    /// When it had this state.
    pub(crate) at: Instant,
    /// No file that it wrote is older.
    pub(crate) since: SystemTime,
    pub(crate) program: PathBuf,
    /// Whether it was built with this executable, and so from the sources of the workspace.
    pub(crate) is_of_workspace: bool,
    /// Whether its standard descriptors may be those of the origin.
    pub(crate) shares_output: bool,
    /// Its working directory at the start.
    pub(crate) directory: PathBuf,
    /// Its arguments and variables, read as paths.
    pub(crate) named: Vec<PathBuf>,
}

impl Footprint {
    pub(super) fn of(shared: &PeerShared, state: PeerState, at: Instant) -> Self {
        let mut directory = std::env::current_dir().unwrap_or_default();
        directory.extend(&shared.options.current_dir);
        let values = shared.options.env.iter().filter_map(|(_, value)| match value {
            EnvValue::Set(value) => Some(value),
            EnvValue::Remove => None,
        });
        let words = shared.command_line.iter().skip(1).chain(values).filter_map(|word| word.to_str());
        let is_built = |path: PathBuf| path == name::own_path() || cargo::profile_dir(&path).is_some();
        Self {
            name: shared.name.to_string(),
            pid: (shared.process.is_here() && shared.check_here("").is_ok()).then(|| shared.os_pid()),
            is_of_workspace: shared.command_line.iter().map(PathBuf::from).filter(|path| path.is_file()).any(is_built),
            shares_output: !shared.options.relays_console(),
            far: shared.stay().zip(shared.directory.as_ref().map(PathBuf::from)),
            state,
            at,
            since: SystemTime::now() - shared.since.elapsed() - FILE_TIME,
            program: shared.command_line.first().map(PathBuf::from).unwrap_or_default(),
            named: words.map(|word| directory.join(word.split_once('=').map_or(word, |(_, value)| value))).collect(),
            directory,
        }
    }
}
