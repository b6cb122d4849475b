//! A portable copy of this executable: one folder with the executable, its loader and all its libraries.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::launch::EXECUTABLE;
use crate::loader::PORTABLE;
use crate::name;
use crate::process::OWN;
use crate::resources;
use crate::secure_dir;
use crate::sys;
use crate::timeouts::COPY_KEPT;

/// A container may run as any user.
const MODE: u32 = 0o755;

/// The program header with the path of the loader.
const PT_INTERP: u32 = 3;

/// The name of the loader in the folder.
pub(super) const LOADER: &str = "ld.so";

/// Makes the copy that containers mount, unless an earlier run of the same build has. Returns its folder.
pub(super) fn copy() -> io::Result<PathBuf> {
    // It is private: another user must not choose what a container runs.
    let base = resources::base().join(format!("peer-copies-{}", rustix::process::geteuid().as_raw()));
    secure_dir::create_or_open(&base)?;
    let folder = base.join(format!("{:032x}", sys::build_id()));
    if let Ok(made) = File::open(&folder) {
        made.set_modified(SystemTime::now())?;
        return Ok(folder);
    }
    remove_old(&base);
    let unfinished = base.join(name::random_name("new"));
    fs::create_dir(&unfinished)?;
    let copied = fill(&unfinished);
    if copied.is_err() || fs::rename(&unfinished, &folder).is_err() {
        // Another process may have been faster.
        let _ = fs::remove_dir_all(&unfinished);
    }
    copied.map(|()| folder)
}

/// Removes copies that no test has used for a while.
fn remove_old(base: &Path) {
    for entry in fs::read_dir(base).into_iter().flatten().flatten() {
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if age().is_some_and(|age| age > COPY_KEPT) {
            let _ = fs::remove_dir_all(entry.path()); // Takes space, and no more.
        }
    }
}

fn fill(folder: &Path) -> io::Result<()> {
    for (name, content) in files(PORTABLE)? {
        let path = folder.join(name);
        fs::write(&path, content)?;
        fs::set_permissions(path, Permissions::from_mode(MODE))?;
    }
    fs::set_permissions(folder, Permissions::from_mode(MODE))
}

/// The name and the content of each file of a copy that runs in `folder`. The executable comes last.
pub(super) fn files(folder: &str) -> io::Result<Vec<(OsString, Vec<u8>)>> {
    let mut executable = fs::read(OWN)?;
    let mut files = Vec::new();
    if let Some(loader) = set_loader(&mut executable, folder) {
        files.push((LOADER.into(), fs::read(loader)?));
    }
    for library in sys::libraries() {
        files.push((library.file_name().unwrap_or_default().to_owned(), fs::read(library)?));
    }
    files.push((EXECUTABLE.into(), executable));
    Ok(files)
}

/// Makes an executable of 64 bits use the loader in `folder`. Returns the path of the previous loader, or `None` if the
/// executable has none.
pub(super) fn set_loader(elf: &mut Vec<u8>, folder: &str) -> Option<PathBuf> {
    let long = |at: usize| usize::try_from(u64::from_ne_bytes(*elf.get(at..)?.first_chunk()?)).ok();
    let short = |at: usize| Some(usize::from(u16::from_ne_bytes(*elf.get(at..)?.first_chunk()?)));
    let (headers, size, count) = (long(32)?, short(54)?, short(56)?);
    let is_interpreter = |at: &usize| elf.get(*at..).and_then(<[u8]>::first_chunk) == Some(&PT_INTERP.to_ne_bytes());
    let header = (0..count).filter_map(|index| headers.checked_add(index * size)).find(is_interpreter)?;
    let (offset_at, length_at) = (header + 8, header + 32);
    let previous = elf.get(long(offset_at)?..)?.get(..long(length_at)?)?;
    let previous = OsStr::from_bytes(previous.split(|byte| *byte == 0).next()?).into();
    // The new path may be longer than the previous one, so it goes to the end of the file.
    let path = format!("{folder}/{LOADER}\0");
    for (at, number) in [(offset_at, elf.len()), (length_at, path.len())] {
        elf[at..at + 8].copy_from_slice(&(number as u64).to_ne_bytes());
    }
    elf.extend_from_slice(path.as_bytes());
    Some(previous)
}
