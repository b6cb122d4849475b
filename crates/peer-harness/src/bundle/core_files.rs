//! Finds the core file of a node that a signal killed. core(5) describes where the kernel writes
//! it.
//!
//! A report has the `gdb` command that opens the core file. The file contains the environment of
//! its process, and so the secrets of a CI job. A bundle therefore includes it only with
//! `PEER_DUMP_CORES=1`.

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use object::{NativeEndian, elf};
use peer_base::diag::reason::Reason;
use peer_base::util::{search_path, setting};
use peer_report::facts::files::CoreFile;
use peer_runtime::os;
use peer_runtime::snapshot::file_search::FileSearchInfo;
use peer_runtime::state::peer_state::PeerState;
use rustix::process::{Resource, getrlimit};

use super::error::BundleWriteError;

/// The environment variable that enables copying core files into bundles. Copying is opt-in because
/// a core file contains the process environment, including the secrets of a CI job.
pub(super) const COPY_CORES_VARIABLE: &str = "PEER_DUMP_CORES";
/// How many leading bytes of a core file are searched for its ELF notes, which follow the program
/// headers.
const MAX_NOTE_SEARCH_BYTES: u64 = 4 << 20;
/// The position of the field `e_type` in an ELF header.
const ELF_TYPE_BYTES: Range<usize> = 16..18;
/// In the `NT_PRPSINFO` note, the process id follows the state, the flags and the owner.
const PRPSINFO_PID_OFFSET: usize = 24;

/// Looks for the core file of `node`. Returns `None` unless the node was killed by a signal that
/// dumps core. `seen` lists the core files that were already found in the test's directories.
pub(crate) fn find(node: &FileSearchInfo, seen: &[PathBuf]) -> Option<CoreFile> {
    let may_have_core =
        matches!(node.state, PeerState::Down(Reason::Killed(signal)) if os::dumps_core(signal));
    if !may_have_core {
        return None;
    }
    let pid = node.pid?;
    let pattern = &os::core_pattern()?;

    // The kernel resolves a relative pattern against the working directory of the process.
    let pattern_folder = Path::new(pattern).parent().unwrap_or(Path::new(""));
    let core_folder = node.directory.join(pattern_folder);
    let path = files_modified_since(&core_folder, node.modified_since)
        .chain(seen.iter().cloned())
        .find(|path| is_core_of(path, pid));

    let program = program_path(&node.program);
    let command = match &path {
        Some(path) => Ok(format!(
            "gdb {} {}",
            shell_quote(&program),
            shell_quote(path)
        )),
        None => {
            let is_enabled = getrlimit(Resource::Core).current != Some(0);
            explain_missing_core(pattern, pid, is_enabled)
        }
    };
    Some(CoreFile {
        node: node.name.clone(),
        path,
        program,
        command,
    })
}

fn files_modified_since(folder: &Path, since: SystemTime) -> impl Iterator<Item = PathBuf> {
    let is_new_file = move |metadata: fs::Metadata| {
        metadata.is_file() && metadata.modified().is_ok_and(|modified| modified >= since)
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter(move |entry| entry.metadata().is_ok_and(is_new_file))
        .map(|entry| entry.path())
}

/// Copies the core file and its executable to `cores/<number>` in the bundle, if `PEER_DUMP_CORES`
/// is set.
pub(crate) fn copy_if_enabled(
    core: &CoreFile,
    bundle: &Path,
    number: usize,
) -> Result<(), BundleWriteError> {
    let Some(path) = &core.path else {
        return Ok(());
    };
    if !setting::is_on(COPY_CORES_VARIABLE) {
        return Ok(());
    }

    let folder = bundle.join(format!("cores/{number}"));
    let copy = || {
        fs::create_dir_all(&folder)?;
        copy_content(path, &folder.join("core"))?;
        copy_content(&core.program, &folder.join("executable"))
    };
    copy().map_err(|error| BundleWriteError::Core(path.clone(), error))
}

/// Copies into a new file, which gets the same permissions as the rest of the bundle. A core file
/// is readable only by its owner, and `fs::copy` would preserve that.
fn copy_content(from: &Path, to: &Path) -> io::Result<()> {
    io::copy(&mut File::open(from)?, &mut File::create(to)?)?;
    Ok(())
}

/// For a process whose core file was not found, returns the command that opens its core dump
/// anyway, or the reason why there is none. `is_enabled` says whether the limit allows core files.
fn explain_missing_core(pattern: &str, pid: u32, is_enabled: bool) -> Result<String, String> {
    if !is_enabled {
        return Err("none; run the tests after `ulimit -c unlimited`".to_owned());
    }

    let handler = pattern
        .strip_prefix(['|', '@'])
        .and_then(|command| command.split_whitespace().next());
    match handler {
        Some(handler) if handler.contains("systemd") => Ok(format!("coredumpctl gdb {pid}")),
        Some(handler) => Err(format!(
            "passed to `{handler}`; to get a core file instead, run \
             `sudo sysctl kernel.core_pattern=core.%p`"
        )),
        None => Err(format!(
            "none found for process {pid}; kernel.core_pattern is `{pattern}`"
        )),
    }
}

/// Whether these first bytes of a file are an ELF header of type `ET_CORE`.
pub(super) fn has_core_header(head: &[u8]) -> bool {
    head.starts_with(b"\x7fELF") && head.get(ELF_TYPE_BYTES) == Some(&elf::ET_CORE.0.to_ne_bytes())
}

/// Whether `path` is the core file of process `pid`. This reads the process id from the
/// `NT_PRPSINFO` note, because nodes may share a directory and the file name may not contain the
/// id.
fn is_core_of(path: &Path, pid: u32) -> bool {
    let header_bytes = size_of::<elf::FileHeader64<NativeEndian>>() as u64;
    let header = read_head(path, header_bytes).unwrap_or_default();
    if !has_core_header(&header) {
        return false;
    }

    // The note's type and padded name come right before its content.
    let note_start = [&elf::NT_PRPSINFO.0.to_ne_bytes()[..], b"CORE\0\0\0\0"].concat();
    let pid = pid.to_ne_bytes();
    let head = read_head(path, MAX_NOTE_SEARCH_BYTES).unwrap_or_default();
    head.windows(note_start.len() + PRPSINFO_PID_OFFSET + pid.len())
        .any(|window| window.starts_with(&note_start) && window.ends_with(&pid))
}

fn read_head(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path)?.take(max_bytes).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns the absolute path of `program`. A name without a directory is first looked up in `PATH`.
fn program_path(program: &Path) -> PathBuf {
    let found = search_path::find_file(&search_path::current(), program);
    std::path::absolute(found.as_deref().unwrap_or(program)).unwrap_or_default()
}

fn shell_quote(path: &Path) -> String {
    format!("'{}'", path.to_string_lossy().replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_core_file_is_explained() {
        assert_eq!(
            explain_missing_core("|/usr/lib/systemd/systemd-coredump %P", 7, true).unwrap(),
            "coredumpctl gdb 7"
        );
        assert!(
            explain_missing_core("|/usr/share/apport/apport -p%p", 7, true)
                .unwrap_err()
                .contains("apport/apport`")
        );
        assert!(
            explain_missing_core("core", 7, false)
                .unwrap_err()
                .contains("ulimit -c")
        );
    }

    #[test]
    fn only_a_bare_name_is_searched_in_path() {
        let directory = std::env::current_dir().unwrap();
        for program in ["./sh", "./Cargo.toml"] {
            assert_eq!(program_path(Path::new(program)), directory.join(program));
        }
        assert!(program_path(Path::new("sh")).is_file());
    }
}
