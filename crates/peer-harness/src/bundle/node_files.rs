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
//!
//! All candidates are listed first. They are then copied, the most useful ones first, within limits
//! for their number, their size and the time. A file that is left out gets an entry that says why.
//!
//! The directory of a peer with the option `user` has moved elsewhere, and the test's directory has
//! only a link to it.

mod budget;
mod candidates;
mod logs;
mod order;

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use peer_base::os::conventions::CREATES_FILES_SLOWLY;
use peer_base::text::secrets;
use peer_base::util::timeouts::{self, Deadline};
use peer_base::util::{io_thread, sort, threads};
use peer_report::facts::files::{FileEntry, LogFile};
use peer_runtime::facade::core_settings::CORES_VARIABLE;
use peer_runtime::facade::directories::{self, is_link_to_moved_dir, is_log};
use peer_runtime::facade::os::file::canonical_path;
use peer_runtime::facade::os::file::{FileId, FileStatus, open_nonblocking};
use peer_runtime::facade::peers::FileSearchInfo;

use self::budget::{MAX_FILE_BYTES, copy_budget, log_limit, record_copied_bytes};
use self::candidates::{
    FileToCopy, changed_directories, encode_file_name, files_written_by, node_bundle_path,
};
use self::order::{MAX_COPIED_FILES, sort_for_copying, take_excess_files};
use super::{core_files, file_contents, run_directory};

/// How long a failed attempt may copy files into its bundle.
const COPY_TIMEOUT: Duration = Duration::from_secs(if CREATES_FILES_SLOWLY { 30 } else { 2 });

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
/// The maximum number of directory entries to list.
const MAX_LISTED_ENTRIES: usize = 10_000;
/// The size in the entry of a directory, or of a file whose size was not read.
const UNKNOWN_SIZE: u64 = 0;

/// The files that were collected for a failed attempt. The copies stay in a hidden subdirectory of
/// the run directory until the bundle is written.
#[derive(Default)]
pub(crate) struct StagedNodeFiles {
    staging_dir: Option<PathBuf>,
    /// The directories that hold files from other hosts until they are copied.
    download_dirs: Vec<PathBuf>,
    /// The report's entry for each file, whether it was copied or left out.
    pub(crate) entries: Vec<FileEntry>,
    /// The logs among the files, for the first block of the report.
    pub(crate) logs: Vec<LogFile>,
}

struct FolderToList {
    source: PathBuf,
    bundle_path: String,
}

/// The bytes of a file that go into the bundle.
struct FilePart {
    range: Range<u64>,
    /// Says which part this is, unless it is the whole file.
    note: Option<String>,
}

impl StagedNodeFiles {
    /// Copies the directories of a test and of its groups, and the files that `nodes` write outside
    /// these directories. The `shared_dirs` have the data of all tests, so only their logs are
    /// copied. If bundles are turned off, this only finds the logs that have changed since the test
    /// has `started_at`.
    pub(crate) fn collect(
        test_dir: Option<PathBuf>,
        group_dirs: impl Iterator<Item = PathBuf>,
        shared_dirs: BTreeSet<PathBuf>,
        nodes: &[FileSearchInfo],
        started_at: SystemTime,
    ) -> Self {
        let mut folders = numbered_folders("group-files", group_dirs);
        if let Some(source) = test_dir {
            folders.push_front(FolderToList {
                source,
                bundle_path: "files".to_owned(),
            });
        }
        let roots = canonical_roots(&folders);

        let mut staged = Self::default();
        let mut found = staged.list_files(folders);
        found.extend(list_shared_logs(shared_dirs));
        staged.leave_out_other_directories(nodes, &roots);
        staged.add_files_elsewhere(&mut found, nodes);
        staged.leave_out_unchanged(&mut found, nodes);
        staged.logs = logs::written_since(started_at, &found);
        if !run_directory::is_enabled() {
            return staged;
        }

        let binary_files = staged.copy_all(found);
        // The report lists the entries by path, with the binary files last.
        sort::by_key(&mut staged.entries, |entry| {
            (binary_files.contains(&entry.source), entry.source.clone())
        });
        staged
    }

    /// Mentions the directories outside `roots` that the nodes have changed. They are not copied,
    /// because they may be `HOME` or `/tmp`, and contain unrelated files.
    fn leave_out_other_directories(&mut self, nodes: &[FileSearchInfo], roots: &[PathBuf]) {
        let changed: BTreeSet<_> = nodes.iter().flat_map(changed_directories).collect();
        for directory in changed {
            if !roots.iter().any(|root| directory.starts_with(root)) {
                self.leave_out(
                    directory,
                    UNKNOWN_SIZE,
                    "this directory is outside `priv_dir()`, so only its open files are copied",
                );
            }
        }
    }

    /// Adds to `found` the other files that local nodes have written, and the files of the nodes on
    /// other hosts.
    fn add_files_elsewhere(&mut self, found: &mut Vec<FileToCopy>, nodes: &[FileSearchInfo]) {
        // Different paths may lead to the same file, which is copied only once.
        let mut known_files: HashSet<_> = found.iter().map(|file| file.status.id()).collect();
        let deadline = Deadline::after(COPY_TIMEOUT);

        for node in nodes {
            // Only a node on this machine has a `pid`.
            if let Some(pid) = node.pid {
                for file in files_written_by(node, pid) {
                    let is_new = known_files.insert(file.status.id());
                    if is_new {
                        found.push(file);
                    }
                }
            } else if run_directory::is_enabled() {
                match self.download_from_host(node, deadline) {
                    Ok(fetched) => found.extend(fetched),
                    Err(why) => self.leave_out(node.name.clone().into(), UNKNOWN_SIZE, why),
                }
            }
        }
    }

    /// The start option `files` copies input files into a node's directory. This removes those from
    /// `found` that still equal their originals.
    fn leave_out_unchanged(&mut self, found: &mut Vec<FileToCopy>, nodes: &[FileSearchInfo]) {
        let copies = nodes
            .iter()
            .filter(|node| node.remote_directory.is_none())
            .flat_map(FileSearchInfo::copied_files);
        let originals: HashMap<_, _> = copies
            .filter_map(|file| {
                let id = FileId::of_path(&file.copy).ok()?;
                Some((id, file.original))
            })
            .collect();

        let deadline = Deadline::after(COPY_TIMEOUT);
        let is_unchanged = |file: &mut FileToCopy| {
            // A file that would take too long to compare counts as changed.
            if file.size() > MAX_FILE_BYTES || deadline.remaining().is_zero() {
                return false;
            }
            let original = originals.get(&file.status.id());
            original.is_some_and(|original| {
                file_contents::are_equal(original, &file.read_path).unwrap_or(false)
            })
        };

        for file in found.extract_if(.., is_unchanged) {
            let size = file.size();
            self.leave_out(
                file.source,
                size,
                "unchanged since the option `files` copied it",
            );
        }
    }

    /// Downloads the directory of a node that runs on another host. Returns the local copies of its
    /// files.
    fn download_from_host(
        &mut self,
        node: &FileSearchInfo,
        deadline: Deadline,
    ) -> io::Result<Vec<FileToCopy>> {
        let unavailable_error =
            |why| io::Error::other(format!("the files of this node are on another host, {why}"));
        let directory = node
            .remote_directory
            .as_ref()
            .ok_or_else(|| unavailable_error("reached through a command prefix"))?;
        let download_dir = run_directory::create_subdirectory(".fetched")?;
        self.download_dirs.push(download_dir.clone());

        let fetch = io_thread::within(deadline, directory.lease.fetch_files(&directory.path));
        let fetched = threads::block_on(fetch)
            .flatten()
            .ok_or_else(|| unavailable_error("which did not send them in time"))?;

        let mut found = Vec::new();
        for file in fetched {
            let relative_path = PathBuf::from(file.path);
            let source = directory.path.join(&relative_path);
            if relative_path.ancestors().any(has_secret_name) {
                self.leave_out(source, file.size, "may hold a secret");
                continue;
            }

            let bytes = match file.content {
                Ok(bytes) => bytes,
                Err(why) => {
                    self.leave_out(source, file.size, why);
                    continue;
                }
            };
            // Of a large file, the host sends only the end. That part is still copied.
            if (bytes.len() as u64) < file.size {
                let omitted = format!("all but the last {} bytes", bytes.len());
                self.leave_out(source.clone(), file.size, omitted);
            }

            // Mask this copy, too: after a kill, it stays in the directory that CI uploads.
            let read_path = download_dir.join(found.len().to_string());
            fs::write(
                &read_path,
                secrets::known().mask_file(&bytes, 0..bytes.len()),
            )?;
            found.push(FileToCopy {
                source,
                bundle_path: node_bundle_path("host-files", node, relative_path.iter()),
                status: FileStatus::of_path(&read_path)?,
                read_path,
            });
        }
        Ok(found)
    }

    /// Lists files breadth first. The number of entries is limited, and a depth-first walk could
    /// use them all on one large data directory and miss the log of another node.
    fn list_files(&mut self, mut folders: VecDeque<FolderToList>) -> Vec<FileToCopy> {
        let mut found = Vec::new();
        let mut remaining = MAX_LISTED_ENTRIES;

        while let Some(folder) = folders.pop_front() {
            let mut entries = match fs::read_dir(&folder.source) {
                Ok(entries) => entries.flatten(),
                Err(error) => {
                    self.leave_out(folder.source, UNKNOWN_SIZE, error);
                    continue;
                }
            };

            // A folder leaves half of the remaining entries to the folders that are waiting.
            let share = if folders.is_empty() {
                remaining
            } else {
                remaining.div_ceil(2)
            };
            for entry in entries.by_ref().take(share) {
                remaining -= 1;
                let source = entry.path();
                if has_secret_name(&source) {
                    self.leave_out(source, UNKNOWN_SIZE, "may hold a secret");
                    continue;
                }

                let name = encode_file_name(&entry.file_name());
                let bundle_path = format!("{}/{name}", folder.bundle_path);
                match FileStatus::of_entry(&entry) {
                    Ok(status) if status.metadata().is_dir() || is_link_to_moved_dir(&source) => {
                        folders.push_back(FolderToList {
                            source,
                            bundle_path,
                        });
                    }
                    Ok(status) if status.metadata().is_file() => found.push(FileToCopy {
                        read_path: source.clone(),
                        source,
                        bundle_path,
                        status,
                    }),
                    Ok(_) => self.leave_out_special_file(source),
                    Err(error) => self.leave_out(source, UNKNOWN_SIZE, error),
                }
            }

            if entries.next().is_some() {
                let why = format!("too many entries: only the first {share} are listed");
                self.leave_out(folder.source, UNKNOWN_SIZE, why);
            }
        }
        found
    }

    /// Leaves out an entry that is neither a regular file nor a directory.
    fn leave_out_special_file(&mut self, source: PathBuf) {
        let Ok(target) = fs::read_link(&source) else {
            self.leave_out(source, UNKNOWN_SIZE, "a socket, a pipe or a device");
            return;
        };

        // A relative symlink to a directory, such as the short alias of a node's directory, needs
        // no entry. The walk reaches the link's target anyway.
        let is_alias = source.is_dir() && target.is_relative() && !target.starts_with("..");
        if !is_alias {
            self.leave_out(
                source,
                UNKNOWN_SIZE,
                format!("a link to `{}`", target.display()),
            );
        }
    }

    /// Copies the files, the most useful ones first. Returns the source paths of the binary files.
    fn copy_all(&mut self, mut found: Vec<FileToCopy>) -> HashSet<PathBuf> {
        if found.is_empty() {
            return HashSet::new();
        }

        for file in take_excess_files(&mut found) {
            let why = format!("a bundle has at most {MAX_COPIED_FILES} files");
            let size = file.size();
            self.leave_out(file.source, size, why);
        }

        let binary_files: HashSet<_> = found
            .iter()
            .filter(|file| file_contents::is_binary(&file.read_path))
            .map(|file| file.source.clone())
            .collect();
        let log_count = sort_for_copying(&mut found, &binary_files);

        // If the run directory cannot be created, there will be no bundle. The report shows that
        // error.
        if let Ok(run) = run_directory::create() {
            let copied_bytes = self.copy_within_budget(found, log_count, copy_budget(&run));
            // Ignore write errors: their only effect is that later bundles get a larger budget.
            let _ = record_copied_bytes(&run, copied_bytes);
        }
        binary_files
    }

    /// Copies `files`, of which the first `log_count` are logs. Large logs get equal shares of the
    /// `budget`. Returns how many bytes of it were used.
    fn copy_within_budget(&mut self, files: Vec<FileToCopy>, log_count: usize, budget: u64) -> u64 {
        let deadline = Deadline::after(COPY_TIMEOUT);
        let log_sizes = files[..log_count].iter().map(FileToCopy::size).collect();
        let log_limit = log_limit(log_sizes, budget);
        let mut copied_bytes = 0;

        for (index, file) in files.into_iter().enumerate() {
            let bytes = file.size();
            if deadline.remaining().is_zero() {
                let timeout = timeouts::format_duration(COPY_TIMEOUT);
                self.leave_out(
                    file.source,
                    bytes,
                    format!("copying took more than {timeout}"),
                );
                continue;
            }

            let limit = if index < log_count {
                log_limit
            } else {
                MAX_FILE_BYTES.min(budget - copied_bytes)
            };
            match self.copy_one(&file, limit) {
                Ok(note) => {
                    copied_bytes += bytes.min(limit);
                    self.entries.push(FileEntry {
                        source: file.source,
                        bytes,
                        path: Some(file.bundle_path),
                        note,
                    });
                }
                Err(why) => self.leave_out(file.source, bytes, why),
            }
        }
        copied_bytes
    }

    /// Copies at most `limit` bytes of the file. Returns a note if the copy is truncated or masked.
    /// An error says why the file is left out.
    fn copy_one(&mut self, file: &FileToCopy, limit: u64) -> io::Result<Option<String>> {
        // A peer that runs as another user must not get a foreign file copied by linking to it.
        directories::refuse_untrusted_links(&file.read_path)?;
        let from = open_nonblocking(&file.read_path)?;
        let head = file_contents::read_chunk(&from)?;

        if core_files::has_core_header(&head) {
            return Err(io::Error::other(format!(
                "this is a core file; with {CORES_VARIABLE}=1, `cores` has those of crashed peers"
            )));
        }
        let has_private_key = String::from_utf8_lossy(&head).contains("PRIVATE KEY-----");
        // `list_files` checks names, too, but the files for `other-files/` do not come from it.
        if has_secret_name(&file.source) || has_private_key {
            return Err(io::Error::other("may hold a secret"));
        }
        let part = choose_part(&head, file.size(), limit)?;

        let to = self.get_or_create_staging_dir()?.join(&file.bundle_path);
        if let Some(parent) = to.parent() {
            fs::create_dir_all(parent)?;
        }
        let (content, has_secrets) = file_contents::read_masked(from, part.range)?;
        if let Err(error) = File::create_new(&to)?.write_all(&content) {
            // Remove a partial copy, because on a full disk the report needs the space. Return the
            // copy error even if the removal fails.
            let _ = fs::remove_file(&to);
            return Err(error);
        }

        Ok(match part.note {
            Some(note) if has_secrets => Some(format!("{note}; secrets are masked")),
            None if has_secrets => Some("secrets are masked".to_owned()),
            note => note,
        })
    }

    fn get_or_create_staging_dir(&mut self) -> io::Result<&Path> {
        let directory = match self.staging_dir.take() {
            Some(directory) => directory,
            None => run_directory::create_subdirectory(".files")?,
        };
        Ok(self.staging_dir.insert(directory))
    }

    /// Records for the report that `source` is not copied. `bytes` is its size.
    fn leave_out(&mut self, source: PathBuf, bytes: u64, why: impl ToString) {
        self.entries.push(FileEntry {
            source,
            bytes,
            path: None,
            note: Some(why.to_string()),
        });
    }

    /// Moves the staged copies into the directory `bundle`.
    pub(super) fn move_to(&self, bundle: &Path) -> io::Result<()> {
        let Some(staging) = &self.staging_dir else {
            return Ok(());
        };
        for entry in fs::read_dir(staging)?.flatten() {
            fs::rename(entry.path(), bundle.join(entry.file_name()))?;
        }
        Ok(())
    }
}

impl Drop for StagedNodeFiles {
    fn drop(&mut self) {
        for directory in self.staging_dir.iter().chain(&self.download_dirs) {
            // Ignore errors: leftovers are removed later, together with the run directory.
            let _ = fs::remove_dir_all(directory);
        }
    }
}

/// Gives the directories the bundle paths `<parent>/1`, `<parent>/2` and so on.
fn numbered_folders(
    parent: &str,
    directories: impl Iterator<Item = PathBuf>,
) -> VecDeque<FolderToList> {
    directories
        .zip(1..)
        .map(|(source, number)| FolderToList {
            source,
            bundle_path: format!("{parent}/{number}"),
        })
        .collect()
}

/// Returns the canonical paths of `folders`, and of the moved directories to which they have links.
fn canonical_roots(folders: &VecDeque<FolderToList>) -> Vec<PathBuf> {
    let mut roots = Vec::new();
    for folder in folders {
        roots.push(folder.source.clone());

        let Ok(entries) = fs::read_dir(&folder.source) else {
            continue;
        };
        let paths = entries
            .flatten()
            .take(MAX_LISTED_ENTRIES)
            .map(|entry| entry.path());
        roots.extend(paths.filter(|path| is_link_to_moved_dir(path)));
    }

    roots
        .iter()
        .filter_map(|root| canonical_path(root).ok())
        .collect()
}

/// Lists the logs in these directories. Their other files get no entry in the report.
fn list_shared_logs(directories: BTreeSet<PathBuf>) -> Vec<FileToCopy> {
    let folders = numbered_folders(logs::SHARED_LOGS_FOLDER, directories.into_iter());
    // The entries for what the listing leaves out are dropped with this temporary value.
    let mut files = StagedNodeFiles::default().list_files(folders);

    files.retain(|file| is_log(&file.source) || logs::is_named_as_log(&file.source));
    files
}

/// Chooses at most `limit` bytes of a file that begins with `head`. Fails if no part is useful.
fn choose_part(head: &[u8], size: u64, limit: u64) -> io::Result<FilePart> {
    if size <= limit {
        return Ok(FilePart {
            range: 0..size,
            note: None,
        });
    }

    let is_binary = head.contains(&0);
    if limit == 0 || is_binary {
        return Err(io::Error::other(format!(
            "too large: the file exceeds the limit of {limit} bytes"
        )));
    }

    // The start of an Erlang crash dump has the crash reason and the process list.
    if head.starts_with(b"=erl_crash_dump") {
        Ok(FilePart {
            range: 0..limit,
            note: Some(format!("only the first {limit} bytes")),
        })
    } else {
        Ok(FilePart {
            range: size - limit..size,
            note: Some(format!("only the last {limit} bytes")),
        })
    }
}

fn has_secret_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    SECRET_FILE_NAMES.contains(&&*name)
        || name.starts_with(".env.")
        || name.ends_with(".runtime.config")
}
