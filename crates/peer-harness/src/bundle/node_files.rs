//! Copies the logs and the data of nodes when an attempt fails, before cleanup changes them.
//!
//! End hooks or SIGTERM could change the files. So `run` has them copied at once, although `report`
//! writes the bundle only later.
//!
//! The copy is made after the stacks have been taken. The nodes keep running, so it is not atomic.
//! `files/` has the directory of the test, and `group-files/N/` those of its groups.
//! `other-files/NODE/` has the files elsewhere that changed while the node ran, if the node has
//! them open for writing or its `args` or `env` name them. A directory there is only listed.
//! Characters that an upload refuses are percent-encoded, so `db:7000` becomes `db%3A7000`.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::text::secrets;
use peer_base::util::timeouts::{self, Deadline, FILE_TIME_TOLERANCE};
use peer_base::util::{io_thread, sort, threads};
use peer_report::facts::files::FileEntry;
use peer_runtime::os;
use peer_runtime::resources::{is_link_to_moved_dir, untrusted_links};
use peer_runtime::snapshot::file_search::FileSearchInfo;
use peer_runtime::state::peer_state::PeerState;
use peer_runtime::util::files::{FetchedFile, is_log};

use super::{core_files, file_contents, run_directory};

/// How long a failed attempt may copy files into its bundle.
const COPY_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of bytes that an attempt copies from one file, and from all files together.
const MAX_FILE_BYTES: u64 = 16 << 20;
const MAX_BUNDLE_BYTES: u64 = 64 << 20;
/// Once a run has copied this many bytes into bundles, each further bundle is limited to
/// [`MIN_BUDGET_BYTES`].
const RUN_BUDGET_BYTES: u64 = 1 << 30;
const MIN_BUDGET_BYTES: u64 = 1 << 20;
/// The file in the run directory in which each attempt records how many bytes it has copied.
const COPIED_BYTES_FILE: &str = "copied-bytes.txt";
/// The free disk space, in bytes, that must remain after copying, so that reports can still be
/// written.
const RESERVED_DISK_BYTES: u64 = 32 << 20;
/// Names of files and directories that usually hold credentials. The list includes the
/// configuration files of an Erlang release, because they can contain the values of a CI job's
/// environment variables.
const SECRET_FILE_NAMES: [&str; 12] = [
    ".aws",
    ".docker",
    ".env",
    ".erlang.cookie",
    ".git",
    ".kube",
    ".netrc",
    ".pgpass",
    ".ssh",
    "kubeconfig",
    "peer_vm.args",
    "sys.config",
];
/// The maximum number of files to copy, and the maximum number of directory entries to list.
const MAX_COPIED_FILES: usize = 1_000;
const MAX_LISTED_ENTRIES: usize = 10_000;

/// The files that were collected for a failed attempt. The copies stay in a hidden subdirectory of
/// the run directory until the bundle is written.
#[derive(Default)]
pub(crate) struct StagedNodeFiles {
    staging_dir: Option<PathBuf>,
    /// The directories that hold files from other hosts until they are copied.
    download_dirs: Vec<PathBuf>,
    pub(crate) entries: Vec<FileEntry>,
    pub(crate) core_files: Vec<PathBuf>,
}

struct FileToCopy {
    source: PathBuf,
    /// The path to read the file from. It differs from `source` for a file that a node has open,
    /// because that file may have been deleted.
    read_path: PathBuf,
    bundle_path: String,
    metadata: Metadata,
}

impl StagedNodeFiles {
    /// Copies the directories of a test and of its groups, and the files that `nodes` write outside
    /// these directories. The `shared` directories have the data of all tests, so only their logs
    /// are copied.
    pub(crate) fn copy(
        own: Option<PathBuf>,
        groups: impl Iterator<Item = PathBuf>,
        shared: BTreeSet<PathBuf>,
        nodes: &[FileSearchInfo],
    ) -> Self {
        let mut files = Self::default();
        let groups = groups
            .zip(1..)
            .map(|(directory, number)| (directory, format!("group-files/{number}")));
        let folders: VecDeque<_> = own
            .map(|own| (own, "files".to_owned()))
            .into_iter()
            .chain(groups)
            .collect();
        let entries = folders.iter().flat_map(|(folder, _)| {
            fs::read_dir(folder)
                .into_iter()
                .flatten()
                .flatten()
                .take(MAX_LISTED_ENTRIES)
        });
        let moved = entries
            .map(|entry| entry.path())
            .filter(|path| is_link_to_moved_dir(path));
        let roots = folders
            .iter()
            .map(|(folder, _)| folder.clone())
            .chain(moved);
        let roots: Vec<PathBuf> = roots
            .filter_map(|folder| folder.canonicalize().ok())
            .collect();
        let mut found = files.list_files(folders);
        let shared = shared
            .into_iter()
            .zip(1..)
            .map(|(directory, number)| (directory, format!("shared-logs/{number}")));
        let is_in_logs = |file: &Path| {
            file.parent()
                .is_some_and(|it| it.ends_with("log") || it.ends_with("logs"))
        };
        let all = Self::default().list_files(shared.collect()).into_iter();
        found.extend(all.filter(|file| is_log(&file.source) || is_in_logs(&file.source)));
        let elsewhere: BTreeSet<_> = nodes.iter().flat_map(changed_directories).collect();
        for directory in elsewhere
            .into_iter()
            .filter(|it| !roots.iter().any(|root| it.starts_with(root)))
        {
            // Do not copy this directory: it may be `HOME` or `/tmp`, and contain unrelated files.
            files.leave_out(
                directory,
                0,
                "this directory is outside `priv_dir()`, so only its open files are copied",
            );
        }
        let mut known: HashSet<_> = found
            .iter()
            .map(|file| device_and_inode(&file.metadata))
            .collect();
        let deadline = Deadline::after(COPY_TIMEOUT);
        for node in nodes {
            match node.pid {
                Some(pid) => found.extend(
                    files_written_by(node, pid)
                        .filter(|file| known.insert(device_and_inode(&file.metadata))),
                ),
                None => match files.download_from_host(node, deadline) {
                    Ok(fetched) => found.extend(fetched),
                    Err(why) => files.leave_out(node.name.clone().into(), 0, why),
                },
            }
        }
        files.leave_out_unchanged(&mut found, nodes);
        let data = files.copy_all(found);
        sort::by_key(&mut files.entries, |entry| {
            (data.contains(&entry.source), entry.source.clone())
        });
        files
    }

    /// Leaves out the files that are still as the option `files` has copied them.
    fn leave_out_unchanged(&mut self, found: &mut Vec<FileToCopy>, nodes: &[FileSearchInfo]) {
        let copies = nodes
            .iter()
            .filter(|node| node.remote_directory.is_none())
            .flat_map(FileSearchInfo::copied_files);
        let originals: HashMap<_, _> = copies
            .filter_map(|(copy, original)| {
                Some((device_and_inode(&copy.metadata().ok()?), original))
            })
            .collect();
        let deadline = Deadline::after(COPY_TIMEOUT);
        let is_unchanged = |file: &mut FileToCopy| {
            let is_compared =
                file.metadata.len() <= MAX_FILE_BYTES && !deadline.remaining().is_zero();
            let original = originals
                .get(&device_and_inode(&file.metadata))
                .filter(|_| is_compared);
            original.is_some_and(|original| {
                file_contents::are_equal(original, &file.read_path).unwrap_or(false)
            })
        };
        for file in found.extract_if(.., is_unchanged) {
            self.leave_out(
                file.source,
                file.metadata.len(),
                "unchanged since the option `files` copied it",
            );
        }
    }

    /// Downloads the directory of a node that runs on another host.
    fn download_from_host(
        &mut self,
        node: &FileSearchInfo,
        deadline: Deadline,
    ) -> io::Result<Vec<FileToCopy>> {
        let missing =
            |why| io::Error::other(format!("the files of this node are on another host, {why}"));
        let (lease, directory) = node
            .remote_directory
            .as_ref()
            .ok_or_else(|| missing("reached through a command prefix"))?;
        let here = run_directory::create_unique_dir(&run_directory::create()?, ".fetched")?;
        self.download_dirs.push(here.clone());
        let files =
            threads::block_on(io_thread::within(deadline, lease.fetch_files(directory))).flatten();
        let mut found = Vec::new();
        for FetchedFile {
            path,
            size,
            content,
        } in files.ok_or_else(|| missing("which did not send them in time"))?
        {
            let (source, path) = (directory.join(&path), PathBuf::from(path));
            match content {
                _ if path.ancestors().any(is_secret) => {
                    self.leave_out(source, size, "may hold a secret")
                }
                Err(why) => self.leave_out(source, size, why),
                Ok(bytes) => {
                    if (bytes.len() as u64) < size {
                        self.leave_out(
                            source.clone(),
                            size,
                            format!("all but the last {} bytes", bytes.len()),
                        );
                    }
                    let readable = here.join(found.len().to_string());
                    // After a kill, this copy stays in the directory that CI uploads.
                    fs::write(
                        &readable,
                        secrets::known().mask_file(&bytes, 0..bytes.len()),
                    )?;
                    let parts: Vec<String> = path.iter().map(encode_file_name).collect();
                    let path = format!(
                        "host-files/{}/{}",
                        encode_file_name(node.name.as_ref()),
                        parts.join("/")
                    );
                    found.push(FileToCopy {
                        source,
                        metadata: readable.metadata()?,
                        read_path: readable,
                        bundle_path: path,
                    });
                }
            }
        }
        Ok(found)
    }

    /// Lists files breadth first. The number of entries is limited, and a depth-first walk could
    /// use them all on one large data directory and miss the log of another node.
    fn list_files(&mut self, mut folders: VecDeque<(PathBuf, String)>) -> Vec<FileToCopy> {
        let (mut found, mut listed) = (Vec::new(), 0);
        while let Some((folder, path)) = folders.pop_front() {
            let share =
                (MAX_LISTED_ENTRIES - listed).div_ceil(if folders.is_empty() { 1 } else { 2 });
            let entries =
                fs::read_dir(&folder).map_err(|error| self.leave_out(folder.clone(), 0, error));
            let mut entries = entries.into_iter().flatten().flatten();
            for entry in entries.by_ref().take(share) {
                listed += 1;
                let (source, path) = (
                    entry.path(),
                    format!("{path}/{}", encode_file_name(&entry.file_name())),
                );
                match entry.metadata() {
                    _ if is_secret(&source) => self.leave_out(source, 0, "may hold a secret"),
                    Ok(metadata) if metadata.is_dir() || is_link_to_moved_dir(&source) => {
                        folders.push_back((source, path))
                    }
                    Ok(metadata) if metadata.is_file() => found.push(FileToCopy {
                        read_path: source.clone(),
                        source,
                        bundle_path: path,
                        metadata,
                    }),
                    // Skip a relative symlink to a directory, such as the short alias of a node's
                    // directory. The walk reaches the link's target anyway.
                    Ok(_)
                        if source.is_dir()
                            && fs::read_link(&source)
                                .is_ok_and(|to| to.is_relative() && !to.starts_with("..")) => {}
                    Ok(_) => match fs::read_link(&source) {
                        Ok(to) => {
                            self.leave_out(source, 0, format!("a link to `{}`", to.display()))
                        }
                        Err(_) => self.leave_out(source, 0, "a socket, a pipe or a device"),
                    },
                    Err(error) => self.leave_out(source, 0, error),
                }
            }
            if entries.next().is_some() {
                self.leave_out(
                    folder,
                    0,
                    format!("too many entries: only the first {share} are listed"),
                );
            }
        }
        found
    }

    /// Copies logs first and data files last, and small files before large ones. Large logs get
    /// equal shares of the byte budget. Returns the data files.
    fn copy_all(&mut self, mut found: Vec<FileToCopy>) -> HashSet<PathBuf> {
        if found.is_empty() {
            return HashSet::new();
        }
        for file in take_excess(&mut found) {
            self.leave_out(
                file.source,
                file.metadata.len(),
                format!("a bundle has at most {MAX_COPIED_FILES} files"),
            );
        }
        let data: HashSet<_> = found
            .iter()
            .filter(|it| file_contents::is_binary(&it.read_path))
            .map(|it| it.source.clone())
            .collect();
        found.sort_by_cached_key(|file| {
            (
                data.contains(&file.source),
                !is_log(&file.source),
                file.metadata.len(),
            )
        });
        let logs = found
            .iter()
            .filter(|file| is_log(&file.source) && !data.contains(&file.source))
            .count();
        // If the run directory cannot be created, there will be no bundle. The report shows that
        // error.
        let Ok(run) = run_directory::create() else {
            return data;
        };
        let budget = copy_budget(&run);
        let (deadline, mut room) = (Deadline::after(COPY_TIMEOUT), budget);
        for (number, file) in found.into_iter().enumerate() {
            // Divide the remaining budget into one share for each remaining log, plus one share for
            // all files that are not logs.
            let limit = MAX_FILE_BYTES.min(room / (logs.saturating_sub(number) as u64 + 1));
            let copied = if deadline.remaining().is_zero() {
                Err(io::Error::other(format!(
                    "copying took more than {}",
                    timeouts::format_duration(COPY_TIMEOUT)
                )))
            } else {
                self.copy_one(&file, limit)
            };
            let (source, bytes) = (file.source, file.metadata.len());
            match copied {
                Ok(note) => {
                    room -= bytes.min(limit);
                    self.entries.push(FileEntry {
                        source,
                        bytes,
                        path: Some(file.bundle_path),
                        note,
                    });
                }
                Err(why) => self.leave_out(source, bytes, why),
            }
        }
        // Ignore write errors: their only effect is that later bundles get a larger budget.
        let ledger = File::options()
            .append(true)
            .create(true)
            .open(run.join(COPIED_BYTES_FILE));
        let _ = ledger
            .and_then(|mut ledger| ledger.write_all(format!("{}\n", budget - room).as_bytes()));
        data
    }

    /// Copies at most `limit` bytes of the file. Returns a note if the copy is truncated or masked.
    fn copy_one(&mut self, file: &FileToCopy, limit: u64) -> io::Result<Option<String>> {
        untrusted_links::check_path(&file.read_path)?;
        let from = file_contents::open_nonblocking(&file.read_path)?;
        let (head, bytes) = (file_contents::read_chunk(&from)?, file.metadata.len());
        if core_files::has_core_header(&head) {
            self.core_files.push(file.source.clone());
            return Err(io::Error::other(format!(
                "this is a core file; set {}=1 to copy it to `cores`",
                core_files::COPY_CORES_VARIABLE
            )));
        }
        if is_secret(&file.source) || String::from_utf8_lossy(&head).contains("PRIVATE KEY-----") {
            return Err(io::Error::other("may hold a secret"));
        }
        let (start, note) = match bytes.saturating_sub(limit) {
            0 => (0, None),
            _ if limit == 0 || head.contains(&0) => {
                return Err(io::Error::other(format!(
                    "too large: the file exceeds the limit of {limit} bytes"
                )));
            }
            // Keep the start of an Erlang crash dump, which has the crash reason and the process
            // list.
            _ if head.starts_with(b"=erl_crash_dump") => {
                (0, Some(format!("only the first {limit} bytes")))
            }
            excess => (excess, Some(format!("only the last {limit} bytes"))),
        };
        let to = match &self.staging_dir {
            Some(staging) => staging.join(&file.bundle_path),
            None => self
                .staging_dir
                .insert(run_directory::create_unique_dir(
                    &run_directory::create()?,
                    ".files",
                )?)
                .join(&file.bundle_path),
        };
        to.parent().map_or(Ok(()), fs::create_dir_all)?;
        let (copy, has_secrets) =
            file_contents::read_masked(from, start..start + bytes.min(limit))?;
        // Remove a partial copy, because on a full disk the report needs the space. Return the copy
        // error even if the removal fails.
        File::create_new(&to)?
            .write_all(&copy)
            .inspect_err(|_| drop(fs::remove_file(&to)))?;
        let masked = has_secrets.then(|| "secrets are masked".to_owned());
        Ok(note
            .into_iter()
            .chain(masked)
            .reduce(|a, b| format!("{a}; {b}")))
    }

    fn leave_out(&mut self, source: PathBuf, bytes: u64, why: impl ToString) {
        self.entries.push(FileEntry {
            source,
            bytes,
            path: None,
            note: Some(why.to_string()),
        });
    }

    pub(super) fn move_to(&self, bundle: &Path) -> io::Result<()> {
        let Some(staging) = &self.staging_dir else {
            return Ok(());
        };
        fs::read_dir(staging)?
            .flatten()
            .try_for_each(|entry| fs::rename(entry.path(), bundle.join(entry.file_name())))
    }
}

impl Drop for StagedNodeFiles {
    fn drop(&mut self) {
        // Ignore errors: leftovers are removed later, together with the run directory.
        self.staging_dir
            .iter()
            .chain(&self.download_dirs)
            .for_each(|directory| drop(fs::remove_dir_all(directory)));
    }
}

/// How many bytes an attempt may copy.
fn copy_budget(run: &Path) -> u64 {
    let copied: u64 = fs::read_to_string(run.join(COPIED_BYTES_FILE))
        .unwrap_or_default()
        .lines()
        .flat_map(str::parse::<u64>)
        .sum();
    let free = rustix::fs::statvfs(run)
        .map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    RUN_BUDGET_BYTES
        .saturating_sub(copied)
        .clamp(MIN_BUDGET_BYTES, MAX_BUNDLE_BYTES)
        .min(free.saturating_sub(RESERVED_DISK_BYTES))
}

/// Reduces `found` to at most [`MAX_COPIED_FILES`] files, and returns the removed files. Files whose names
/// differ only in their digits, such as `1.wal` and `2.wal`, form a series. The oldest files of the
/// longest series are removed first.
fn take_excess(found: &mut Vec<FileToCopy>) -> Vec<FileToCopy> {
    sort::by_key(found, |file| {
        std::cmp::Reverse(file.metadata.modified().ok())
    });
    let mut series = HashMap::new();
    let mut ranked = Vec::new();
    for file in found.drain(..) {
        let (folder, name) = file.bundle_path.rsplit_once('/').unwrap_or_default();
        let rank = series
            .entry((folder.to_owned(), name.replace(char::is_numeric, "")))
            .or_insert(0);
        *rank += 1;
        ranked.push(((*rank, !is_log(&file.source)), file));
    }
    sort::by_key(&mut ranked, |(rank, _)| *rank);
    found.extend(ranked.into_iter().map(|(_, file)| file));
    found.split_off(MAX_COPIED_FILES.min(found.len()))
}

fn is_secret(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    SECRET_FILE_NAMES.contains(&&*name)
        || name.starts_with(".env.")
        || name.ends_with(".runtime.config")
}

fn device_and_inode(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

/// Returns the local directories that are named in the node's options and whose entries have
/// changed since the node started.
fn changed_directories(node: &FileSearchInfo) -> impl Iterator<Item = PathBuf> {
    let has_changed =
        |it: Metadata| it.is_dir() && it.modified().is_ok_and(|at| at >= node.modified_since);
    let named = node
        .mentioned_paths
        .iter()
        .filter(move |path| node.pid.is_some() && path.metadata().is_ok_and(has_changed));
    named.filter_map(|path| path.canonicalize().ok())
}

/// Returns the files that the node has probably written. A file qualifies if it has changed since
/// the node started, and the node either has it open for writing or names it in its options.
fn files_written_by(node: &FileSearchInfo, pid: u32) -> impl Iterator<Item = FileToCopy> {
    let is_up = !matches!(node.state, PeerState::Down(_));
    let open = is_up
        .then(|| os::files_open_for_writing(pid))
        .into_iter()
        .flatten();
    let open = open
        .filter(|(fd, ..)| !(node.shares_output && matches!(fd, 1 | 2)))
        .map(|(_, name, path)| (name, path));
    // The test may have written an input file just before it started the node. So a file that the
    // options name counts as output only if it is a log, or was modified more than `FILE_TIME_TOLERANCE`
    // after the node started.
    let is_output = |path: &&PathBuf| {
        is_log(path)
            || path
                .metadata()
                .and_then(|file| file.modified())
                .is_ok_and(|at| at > node.modified_since + FILE_TIME_TOLERANCE)
    };
    let named = node
        .mentioned_paths
        .iter()
        .filter(is_output)
        .filter_map(|path| Some((path.canonicalize().ok()?, path.clone())));
    open.chain(named).filter_map(|(source, readable)| {
        let metadata = fs::metadata(&readable).ok()?;
        let text = source.to_string_lossy();
        let is_virtual = ["/proc/", "/sys/", "/memfd:"]
            .iter()
            .any(|start| text.starts_with(start));
        let source = text
            .strip_suffix(" (deleted)")
            .map_or_else(|| source.clone(), PathBuf::from);
        let parts: Vec<String> = source.iter().skip(1).map(encode_file_name).collect();
        let path = format!(
            "other-files/{}/{}",
            encode_file_name(node.name.as_ref()),
            parts.join("/")
        );
        let is_written =
            !is_virtual && metadata.is_file() && metadata.modified().ok()? >= node.modified_since;
        is_written.then_some(FileToCopy {
            source,
            read_path: readable,
            bundle_path: path,
            metadata,
        })
    })
}

/// Percent-encodes the characters that GitHub's upload action rejects in a file name. Also encodes
/// a leading dot, because the action omits hidden files. Masks secrets.
fn encode_file_name(name: &OsStr) -> String {
    let mut text = String::new();
    let name = secrets::known().mask_bytes(name.as_encoded_bytes());
    for chunk in name.utf8_chunks() {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_with_many_copies_gets_less_room() {
        let run = run_directory::create_unique_dir(&std::env::temp_dir(), "peer-budget").unwrap();
        assert_eq!(copy_budget(&run), MAX_BUNDLE_BYTES);
        fs::write(
            run.join(COPIED_BYTES_FILE),
            format!("{MAX_BUNDLE_BYTES}\n").repeat(16),
        )
        .unwrap();
        assert_eq!(copy_budget(&run), MIN_BUDGET_BYTES);
        fs::remove_dir_all(run).unwrap();
    }
}
