//! A portable copy of this executable: one folder with the executable, its loader and all its
//! libraries.
//!
//! A container always mounts this folder. Any other host first tries the plain executable, and asks
//! for the copy if that does not run (`hosts/command/start.sh`). So an old C library on the host
//! causes no error, and no code has to compare library versions.
//!
//! The copy keeps its debug sections, because a node symbolizes the backtraces of its own panics.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use object::Endianness;
use object::elf::{FileHeader64, PT_INTERP, ProgramHeader64};
use object::read::elf::{FileHeader, ProgramHeader};
use peer_base::text::unique_name;
use peer_base::util::mutex::Mutex;

use super::ownership_mark::{self, OwnershipMark};
use crate::os::loader::{EXECUTABLE, LOADER, PORTABLE_SUFFIX};
use crate::os::{self, processes, secure_dir};
use crate::resources;

/// How long a portable copy is kept for later runs, after the last start of a container with it.
const UNUSED_COPY_LIFETIME: Duration = Duration::from_secs(60 * 60);

/// The permissions of the copy. It is readable and executable for everyone, because a container may
/// run as any user.
const COPY_MODE: u32 = 0o755;

/// Keeps other processes from removing the copy that the containers of this process mount.
static COPY_IN_USE: Mutex<Option<OwnershipMark>> = Mutex::new(None);

/// Creates the portable copy that containers mount, unless an earlier run of the same build has
/// created it. Returns its folder.
pub(super) fn create_or_reuse() -> io::Result<PathBuf> {
    // The base directory is private to this user, so that no other user can replace the code that a
    // container runs.
    let base = resources::priv_dir_base().join(format!(
        "peer-copies-{}",
        rustix::process::geteuid().as_raw()
    ));
    secure_dir::create_or_open(&base)?;

    let folder = base.join(format!("{:032x}", os::build_id()));
    if !folder.exists() {
        ownership_mark::remove_unused(&base, "", UNUSED_COPY_LIFETIME);
        create(&folder).map_err(|error| {
            let message = format!("cannot create `{}`: {error}", folder.display());
            io::Error::new(error.kind(), message)
        })?;
    }

    let mark = OwnershipMark::acquire(&folder)?;
    *COPY_IN_USE.lock() = Some(mark);
    // Earlier releases ignore the mark, and remove each folder that is an hour old.
    File::open(&folder)?.set_modified(SystemTime::now())?;
    Ok(folder)
}

/// Writes the copy under another name and then renames it, so that no process sees half a copy.
fn create(folder: &Path) -> io::Result<()> {
    let unfinished = folder.with_file_name(unique_name::random_name("new"));
    fs::create_dir(&unfinished)?;

    let Err(error) = fill_and_rename(&unfinished, folder) else {
        return Ok(());
    };
    // A failure only wastes disk space.
    let _ = fs::remove_dir_all(&unfinished);

    // The error is harmless if another process has created the same copy in the meantime.
    if folder.join(EXECUTABLE).is_file() {
        Ok(())
    } else {
        Err(error)
    }
}

fn fill_and_rename(unfinished: &Path, folder: &Path) -> io::Result<()> {
    // If this process is killed, the mark lets a later one remove the unfinished copy.
    let mark = OwnershipMark::acquire(unfinished)?;
    write_files(unfinished)?;

    fs::remove_file(mark.path())?;
    fs::rename(unfinished, folder)
}

fn write_files(folder: &Path) -> io::Result<()> {
    for (name, content) in read_files(PORTABLE_SUFFIX)? {
        let path = folder.join(name);
        fs::write(&path, content)?;
        fs::set_permissions(path, Permissions::from_mode(COPY_MODE))?;
    }
    fs::set_permissions(folder, Permissions::from_mode(COPY_MODE))
}

/// Returns the name and content of each file in a portable copy that will run from `folder`. The
/// executable comes last, because a host stops asking for files once it has the executable.
pub(super) fn read_files(folder: &str) -> io::Result<Vec<(OsString, Vec<u8>)>> {
    let mut executable = fs::read(processes::own_executable())?;
    let mut files = Vec::new();

    let original_loader = set_loader(&mut executable, folder);
    if let Some(loader) = original_loader {
        files.push((LOADER.into(), fs::read(loader)?));
    }
    for library in os::loaded_libraries() {
        files.push((
            library.file_name().unwrap_or_default().to_owned(),
            fs::read(library)?,
        ));
    }
    files.push((EXECUTABLE.into(), executable));
    Ok(files)
}

/// Patches a 64-bit ELF executable to use the dynamic loader in `folder`. Returns the path of the
/// previous loader. Returns `None`, and changes nothing, if `elf` has no loader or is not such a
/// file.
pub(super) fn set_loader(elf: &mut Vec<u8>, folder: &str) -> Option<PathBuf> {
    let file = FileHeader64::<Endianness>::parse(&**elf).ok()?;
    let endian = file.endian().ok()?;
    let headers = file.program_headers(endian, &**elf).ok()?;
    let index = headers
        .iter()
        .position(|header| header.p_type(endian) == PT_INTERP)?;
    let Ok(Some(interpreter)) = headers[index].interpreter(endian, &**elf) else {
        return None;
    };
    let previous_loader = PathBuf::from(OsStr::from_bytes(interpreter));

    // Parse the program headers again, this time for writing.
    let headers_offset = usize::try_from(file.e_phoff(endian)).ok()?;
    let count = headers.len();
    let end_of_file = elf.len();
    let (headers, _) = object::slice_from_bytes_mut::<ProgramHeader64<Endianness>>(
        &mut elf[headers_offset..],
        count,
    )
    .ok()?;

    // The new path may be longer than the previous one, so it goes to the end of the file.
    let path = format!("{folder}/{LOADER}\0");
    headers[index].p_offset.set(endian, end_of_file as u64);
    headers[index].p_filesz.set(endian, path.len() as u64);
    elf.extend_from_slice(path.as_bytes());
    Some(previous_loader)
}
