//! Copies the logs and the data of nodes when an attempt fails, before cleanup changes them.

use std::collections::{HashSet, VecDeque};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::{cores, run};
use crate::origin::Footprint;
use crate::state::PeerState;
use crate::timeouts::{self, COPY_FILES, Deadline};

/// The most bytes of one file, and of all files.
const FILE_BYTES: u64 = 16 << 20;
const ALL_BYTES: u64 = 64 << 20;
/// The most files that are copied, and the most directory entries that are listed.
const COPIED: usize = 1_000;
const LISTED: usize = 10_000;
/// A file is text if this many first bytes contain no NUL.
const HEAD: u64 = 512;

/// The files of an attempt. The copies wait in a hidden directory of the run until the bundle is written.
#[derive(Default)]
pub(crate) struct Files {
    staging: Option<PathBuf>,
    pub(crate) entries: Vec<FileEntry>,
    pub(crate) cores: Vec<PathBuf>,
}

pub(crate) struct FileEntry {
    pub(crate) source: PathBuf,
    /// The size of the source.
    pub(crate) bytes: u64,
    /// The copy, relative to the bundle. `None` if the file is left out.
    pub(crate) path: Option<String>,
    /// Why the file, or a part of it, is left out.
    pub(crate) note: Option<String>,
}

struct Found {
    source: PathBuf,
    /// Differs from `source` for an open file, which may be deleted.
    readable: PathBuf,
    path: String,
    metadata: Metadata,
}

impl Files {
    /// Copies the directories of a test and of its groups, and the files that `nodes` write elsewhere.
    pub(crate) fn copy(own: Option<PathBuf>, groups: impl Iterator<Item = PathBuf>, nodes: &[Footprint]) -> Self {
        let mut files = Self::default();
        let groups = groups.zip(1..).map(|(directory, number)| (directory, format!("group-files/{number}")));
        let mut found = files.walk(own.map(|own| (own, "files".to_owned())).into_iter().chain(groups).collect());
        let mut known: HashSet<_> = found.iter().map(|file| identity(&file.metadata)).collect();
        // A node may have inherited the log of the whole run.
        known
            .extend([1, 2].iter().flat_map(|fd| fs::metadata(format!("/proc/self/fd/{fd}"))).map(|log| identity(&log)));
        for node in nodes {
            match node.pid {
                Some(pid) => found.extend(written_by(node, pid).filter(|file| known.insert(identity(&file.metadata)))),
                None => files.leave_out(node.name.clone().into(), 0, "the files of this node are on another host"),
            }
        }
        files.copy_all(found);
        files.entries.sort_by(|one, other| one.source.cmp(&other.source));
        files
    }

    /// Lists files level by level, so that a large data directory does not hide the log of another node.
    fn walk(&mut self, mut folders: VecDeque<(PathBuf, String)>) -> Vec<Found> {
        let (mut found, mut listed) = (Vec::new(), 0);
        while let Some((folder, path)) = folders.pop_front() {
            let share = (LISTED - listed).div_ceil(if folders.is_empty() { 1 } else { 2 });
            let entries = fs::read_dir(&folder).map_err(|error| self.leave_out(folder.clone(), 0, error));
            let mut entries = entries.into_iter().flatten().flatten();
            for entry in entries.by_ref().take(share) {
                listed += 1;
                let (source, path) = (entry.path(), format!("{path}/{}", encoded(&entry.file_name())));
                match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => folders.push_back((source, path)),
                    Ok(metadata) if metadata.is_file() => {
                        found.push(Found { readable: source.clone(), source, path, metadata })
                    }
                    // Such as the short path of a node's directory. The walk finds its target.
                    Ok(_)
                        if source.is_dir()
                            && fs::read_link(&source).is_ok_and(|to| to.is_relative() && !to.starts_with("..")) => {}
                    Ok(_) => match fs::read_link(&source) {
                        Ok(to) => self.leave_out(source, 0, format!("a link to `{}`", to.display())),
                        Err(_) => self.leave_out(source, 0, "a socket, a pipe or a device"),
                    },
                    Err(error) => self.leave_out(source, 0, error),
                }
            }
            if entries.next().is_some() {
                self.leave_out(folder, 0, format!("the entries after the first {share}"));
            }
        }
        found
    }

    /// Copies logs first, and small files before large ones. Large logs share the room equally.
    fn copy_all(&mut self, mut found: Vec<Found>) {
        found.sort_by_cached_key(|file| (!is_log(&file.source), file.metadata.len()));
        let logs = found.iter().filter(|file| is_log(&file.source)).count();
        let (deadline, mut room) = (Deadline::after(COPY_FILES), ALL_BYTES);
        for (number, file) in found.into_iter().enumerate() {
            // One share stays for the other files.
            let limit = FILE_BYTES.min(room / (logs.saturating_sub(number) as u64 + 1));
            let copied = if number >= COPIED {
                Err(io::Error::other(format!("a bundle has at most {COPIED} files")))
            } else if deadline.left().is_zero() {
                Err(io::Error::other(format!("copying took more than {}", timeouts::display(COPY_FILES))))
            } else {
                self.copy_one(&file, limit)
            };
            let (source, bytes) = (file.source, file.metadata.len());
            match copied {
                Ok(note) => {
                    room -= bytes.min(limit);
                    self.entries.push(FileEntry { source, bytes, path: Some(file.path), note });
                }
                Err(why) => self.leave_out(source, bytes, why),
            }
        }
    }

    /// Copies at most `limit` bytes. Returns a note if that is only a part.
    fn copy_one(&mut self, file: &Found, limit: u64) -> io::Result<Option<String>> {
        if file.source.ends_with(".erlang.cookie") {
            return Err(io::Error::other("a secret"));
        }
        let mut from = File::options().read(true).custom_flags(libc::O_NONBLOCK).open(&file.readable)?;
        let (mut head, bytes) = (Vec::new(), file.metadata.len());
        from.by_ref().take(HEAD).read_to_end(&mut head)?;
        if cores::is_core(&head) {
            self.cores.push(file.source.clone());
            return Err(io::Error::other(format!("a core file; with {}=1 it is in `cores`", cores::COPY)));
        }
        let (start, note) = match bytes.saturating_sub(limit) {
            0 => (0, None),
            _ if limit == 0 || head.contains(&0) => {
                return Err(io::Error::other(format!("too large: there was room for {limit} bytes")));
            }
            // The reason and the processes come first.
            _ if head.starts_with(b"=erl_crash_dump") => (0, Some(format!("only the first {limit} bytes"))),
            excess => (excess, Some(format!("only the last {limit} bytes"))),
        };
        let to = match &self.staging {
            Some(staging) => staging.join(&file.path),
            None => self.staging.insert(run::fresh(&run::create()?, ".files")?).join(&file.path),
        };
        to.parent().map_or(Ok(()), fs::create_dir_all)?;
        from.seek(SeekFrom::Start(start))?;
        // On a full disk, the report needs the space. The first error says why.
        io::copy(&mut from.take(bytes.min(limit)), &mut File::create_new(&to)?)
            .inspect_err(|_| drop(fs::remove_file(&to)))?;
        Ok(note)
    }

    fn leave_out(&mut self, source: PathBuf, bytes: u64, why: impl ToString) {
        self.entries.push(FileEntry { source, bytes, path: None, note: Some(why.to_string()) });
    }

    pub(super) fn move_to(&self, bundle: &Path) -> io::Result<()> {
        let Some(staging) = &self.staging else { return Ok(()) };
        fs::read_dir(staging)?.flatten().try_for_each(|entry| fs::rename(entry.path(), bundle.join(entry.file_name())))
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        // What stays is removed with its run.
        let _ = self.staging.as_ref().map(fs::remove_dir_all);
    }
}

fn identity(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

/// The files that a node has open for writing, or that its options name, if they have changed since it started.
fn written_by(node: &Footprint, pid: u32) -> impl Iterator<Item = Found> {
    let is_up = !matches!(node.state, PeerState::Down(_));
    let open = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().filter(move |_| is_up).flatten().flatten();
    // The permissions of such a link show how the file was opened.
    let open = open.filter(|fd| fd.metadata().is_ok_and(|link| link.mode() & libc::S_IWUSR != 0));
    let open = open.filter_map(|fd| Some((fs::read_link(fd.path()).ok()?, fd.path())));
    let named = node.named.iter().filter_map(|path| Some((path.canonicalize().ok()?, path.clone())));
    open.chain(named).filter_map(|(source, readable)| {
        let metadata = fs::metadata(&readable).ok()?;
        let text = source.to_string_lossy();
        let is_virtual = ["/proc/", "/sys/", "/memfd:"].iter().any(|start| text.starts_with(start));
        let source = text.strip_suffix(" (deleted)").map_or_else(|| source.clone(), PathBuf::from);
        let parts: Vec<String> = source.iter().skip(1).map(encoded).collect();
        let path = format!("other-files/{}/{}", encoded(node.name.as_ref()), parts.join("/"));
        let is_written = !is_virtual && metadata.is_file() && metadata.modified().ok()? >= node.since;
        is_written.then_some(Found { source, readable, path, metadata })
    })
}

fn is_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.contains("log") || [".dump", ".out", ".err"].iter().any(|end| name.ends_with(end))
}

/// Percent-encodes what GitHub's upload action refuses in a name, and a leading dot, for which it omits a file.
fn encoded(name: &OsStr) -> String {
    let mut text = String::new();
    for chunk in name.as_encoded_bytes().utf8_chunks() {
        for c in chunk.valid().chars() {
            if c.is_ascii_control() || "\"%*/:<>?\\|".contains(c) || c == '.' && text.is_empty() {
                text += &format!("%{:02X}", u32::from(c));
            } else {
                text.push(c);
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("%{byte:02X}")));
    }
    text
}
