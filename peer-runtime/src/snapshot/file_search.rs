//! Information for finding the files that a peer may have left behind.

use std::path::PathBuf;
use std::time::SystemTime;

use peer_base::util::name;
use peer_base::util::timeouts::FILE_TIME_TOLERANCE;

use crate::hosts::HostLease;
use crate::options::EnvValue;
use crate::state::address;
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::util::{cargo, files};

pub struct FileSearchInfo {
    pub name: String,
    /// The process id, or `None` if the peer runs on another host.
    pub pid: Option<u32>,
    /// The peer's host and its directory on that host, if the option `on` is set.
    pub remote_directory: Option<(HostLease, PathBuf)>,
    pub state: PeerState,
    /// A lower bound for the modification time of any file that the peer wrote.
    pub modified_since: SystemTime,
    pub program: PathBuf,
    /// Whether the peer's executable comes from this workspace. That is assumed if it was built
    /// together with the origin's executable.
    pub is_from_workspace: bool,
    /// Whether the peer may share its standard descriptors with the origin.
    pub shares_output: bool,
    /// The working directory in which the peer started.
    pub directory: PathBuf,
    /// The peer's arguments and environment values, interpreted as paths.
    pub mentioned_paths: Vec<PathBuf>,
    /// The option `files`.
    files: Vec<PathBuf>,
}

impl FileSearchInfo {
    pub(crate) fn for_peer(peer: &Incarnation, state: PeerState) -> Self {
        let mut directory = std::env::current_dir().unwrap_or_default();
        directory.extend(&peer.identity.options.current_dir);
        let values = peer
            .identity
            .options
            .given
            .env
            .iter()
            .filter_map(|(_, value)| match value {
                EnvValue::Set(value) => Some(value),
                EnvValue::Remove => None,
            });
        let words = peer
            .identity
            .command_line
            .iter()
            .skip(1)
            .chain(values)
            .filter_map(|word| word.to_str());
        let is_built = |path: PathBuf| {
            path == name::own_executable_path() || cargo::ProfileDir::containing(&path).is_some()
        };
        Self {
            name: peer.identity.name.to_string(),
            pid: address::local_pid(peer),
            is_from_workspace: peer
                .identity
                .command_line
                .iter()
                .map(PathBuf::from)
                .filter(|path| path.is_file())
                .any(is_built),
            shares_output: !peer.identity.options.given.relays_console(),
            remote_directory: peer
                .identity
                .host_lease()
                .zip(peer.identity.directory.as_ref().map(PathBuf::from)),
            state,
            modified_since: SystemTime::now()
                - peer.identity.spawned_at.elapsed()
                - FILE_TIME_TOLERANCE,
            program: peer
                .identity
                .command_line
                .first()
                .map(PathBuf::from)
                .unwrap_or_default(),
            mentioned_paths: words
                .map(|word| directory.join(word.split_once('=').map_or(word, |(_, value)| value)))
                .collect(),
            files: peer.identity.options.given.files.clone(),
            directory,
        }
    }

    /// The files that the option `files` has copied into the peer's directory, each with its
    /// original.
    pub fn copied_files(&self) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        let all = files::list(&self.files)
            .into_iter()
            .flat_map(|listing| listing.files);
        all.map(|file| (self.directory.join(file.to), file.from))
    }
}
