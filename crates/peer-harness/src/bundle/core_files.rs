//! Finds the core file of a node that a signal killed. core(5) describes where the kernel writes
//! it.
//!
//! A report has the `gdb` command that opens the core file. The file contains the environment of
//! its process, and so the secrets of a CI job. A bundle therefore includes it only with
//! `PEER_DUMP_CORES=1`.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use object::{NativeEndian, elf};
use peer_base::diag::reason::Reason;
use peer_base::util::setting;
use peer_report::facts::files::Core;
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

/// Looks for the core file of `node`. Returns `None` unless the node was killed by a signal that
/// dumps core. `seen` lists the core files that were already found in the test's directories.
pub(crate) fn find(node: &FileSearchInfo, seen: &[PathBuf]) -> Option<Core> {
    let dumps =
        matches!(node.state, PeerState::Down(Reason::Killed(signal)) if os::dumps_core(signal));
    let pid = node.pid.filter(|_| dumps)?;
    let pattern = &os::core_pattern()?;
    let folder = node
        .directory
        .join(Path::new(pattern).parent().unwrap_or(Path::new("")));
    let is_new = |file: fs::Metadata| {
        file.is_file() && file.modified().is_ok_and(|at| at >= node.modified_since)
    };
    let new = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .filter(|file| file.metadata().is_ok_and(is_new));
    let path = new
        .map(|file| file.path())
        .chain(seen.iter().cloned())
        .find(|path| is_core_of(path, pid));
    let program = resolve_program(&node.program);
    let command = match &path {
        Some(path) => Ok(format!(
            "gdb {} {}",
            shell_quote(&program),
            shell_quote(path)
        )),
        None => explain_missing_core(pattern, pid, getrlimit(Resource::Core).current != Some(0)),
    };
    Some(Core {
        node: node.name.clone(),
        path,
        program,
        command,
    })
}

/// Copies the core file and its executable to `cores/<number>` in the bundle, if `PEER_DUMP_CORES`
/// is set.
pub(crate) fn copy_if_enabled(
    core: &Core,
    bundle: &Path,
    number: usize,
) -> Result<(), BundleWriteError> {
    let Some(path) = core
        .path
        .as_ref()
        .filter(|_| setting::is_on(COPY_CORES_VARIABLE))
    else {
        return Ok(());
    };
    let folder = bundle.join(format!("cores/{number}"));
    // A core file is readable only by its owner, and `fs::copy` would preserve that. Create a new
    // file instead, so that the copy gets the same permissions as the rest of the bundle.
    let copy =
        |from, to| std::io::copy(&mut File::open(from)?, &mut File::create(folder.join(to))?);
    let copied = fs::create_dir_all(&folder).and_then(|()| copy(path, "core"));
    let copied = copied.and_then(|_| copy(&core.program, "executable"));
    copied
        .map(drop)
        .map_err(|error| BundleWriteError::Core(path.clone(), error))
}

fn explain_missing_core(pattern: &str, pid: u32, is_enabled: bool) -> Result<String, String> {
    match pattern
        .strip_prefix(['|', '@'])
        .and_then(|handler| handler.split_whitespace().next())
    {
        _ if !is_enabled => Err("none; run the tests after `ulimit -c unlimited`".to_owned()),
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
    head.starts_with(b"\x7fELF") && head.get(16..18) == Some(&elf::ET_CORE.to_ne_bytes())
}

/// Whether `path` is the core file of process `pid`. This reads the process id from the
/// `NT_PRPSINFO` note, because nodes may share a directory and the file name may not contain the
/// id.
fn is_core_of(path: &Path, pid: u32) -> bool {
    let note = [&elf::NT_PRPSINFO.to_ne_bytes()[..], b"CORE\0\0\0\0"].concat();
    // In the `NT_PRPSINFO` note, the process id follows 24 bytes that hold the state, the flags and
    // the owner.
    let is_it = |bytes: &[u8]| bytes.starts_with(&note) && bytes.ends_with(&pid.to_ne_bytes());
    let head = |bytes| {
        let mut head = Vec::new();
        File::open(path)
            .and_then(|file| file.take(bytes).read_to_end(&mut head))
            .map(|_| head)
            .unwrap_or_default()
    };
    has_core_header(&head(size_of::<elf::FileHeader64<NativeEndian>>() as u64))
        && head(MAX_NOTE_SEARCH_BYTES)
            .windows(note.len() + 24 + size_of::<u32>())
            .any(is_it)
}

fn resolve_program(program: &Path) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|path| path.is_file());
    found
        .or_else(|| std::path::absolute(program).ok())
        .unwrap_or_default()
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
}
