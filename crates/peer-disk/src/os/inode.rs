//! A handle to a file or directory. The handle stays valid across renames, and keeps the inode
//! number from being reused.
//!
//! A handle is an `O_PATH` descriptor, which cannot read or write. So most methods reach the inode
//! through the descriptor's entry in `/proc`, which works even after the inode's deletion.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileType, Metadata, Permissions};
use std::io;
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use peer_base::os::open_files;
use peer_base::os::procfs::ProcDir;
use rustix::fs::{Advice, AtFlags, CWD, Mode, OFlags, RawDir, XattrFlags};
use rustix::io::{Errno, fcntl_dupfd_cloexec};
use rustix::process::{Resource, getrlimit};

/// The lowest descriptor number for inode handles. Lower numbers are left to the test, because
/// `select` works only with numbers below 1024.
const MIN_HANDLE_FD: RawFd = 1024;

/// The buffer size for listing a directory. A listing is atomic only if it takes a single read, so
/// the buffer is large enough for about 100,000 names.
const LISTING_BUFFER_SIZE: usize = 4 << 20;

/// The kernel's size limit for an extended attribute's value, and for the list of attribute names.
const MAX_ATTRIBUTE_SIZE: usize = 64 << 10;

/// The mode bits that let the owner read and write a file.
const OWNER_READ_WRITE: u32 = 0o600;

/// Identifies an inode for as long as it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct InodeId {
    /// This field comes first, so that the ids with one number are adjacent in a sorted map.
    pub(crate) number: u64,
    device: u64,
}

impl InodeId {
    pub(crate) fn new(metadata: &Metadata) -> Self {
        Self {
            number: metadata.ino(),
            device: metadata.dev(),
        }
    }

    /// Returns the ids that have this number, on any device.
    pub(crate) fn all_with_number(number: u64) -> RangeInclusive<Self> {
        let on_device = |device| Self { number, device };
        on_device(0)..=on_device(u64::MAX)
    }
}

/// Identifies an inode by its id and creation time, without holding a handle. A later inode that
/// reuses the number within the same clock tick may compare equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BirthId {
    id: InodeId,
    /// `None` if the file system does not record it.
    created: Option<SystemTime>,
}

impl BirthId {
    pub(crate) fn new(metadata: &Metadata) -> Self {
        Self {
            id: InodeId::new(metadata),
            created: metadata.created().ok(),
        }
    }
}

/// Identifies a directory entry, whatever inode that entry leads to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryKey {
    pub(crate) directory: InodeId,
    pub(crate) name: OsString,
}

impl EntryKey {
    pub(crate) fn new(directory: InodeId, name: &OsStr) -> Self {
        Self {
            directory,
            name: name.to_owned(),
        }
    }
}

/// An open inode. Clones share one descriptor.
#[derive(Clone, Debug)]
pub(crate) struct Inode {
    pub(super) handle: Arc<File>,
    pub(crate) id: InodeId,
    pub(crate) birth_id: BirthId,
    pub(crate) kind: FileType,
}

impl Inode {
    /// Returns `None` if nothing is at `path`. Does not follow a final symbolic link.
    pub(crate) fn at(path: &Path) -> io::Result<Option<Self>> {
        Self::open_handle(path, OFlags::NOFOLLOW)
    }

    /// Returns `None` if `path` leads nowhere. `flags` are further flags for `open`.
    pub(super) fn open_handle(path: &Path, flags: OFlags) -> io::Result<Option<Self>> {
        let flags = flags | OFlags::PATH | OFlags::CLOEXEC;
        let fd = match rustix::fs::open(path, flags, Mode::empty()) {
            Ok(fd) => fd,
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::NAMETOOLONG) => {
                return Ok(None);
            }
            Err(errno) => return Err(errno.into()),
        };

        let handle = File::from(move_to_high_number(fd)?);
        let metadata = handle.metadata()?;
        Ok(Some(Self {
            handle: Arc::new(handle),
            id: InodeId::new(&metadata),
            birth_id: BirthId::new(&metadata),
            kind: metadata.file_type(),
        }))
    }

    /// Opens an entry of this directory. Returns `None` if there is no such entry.
    pub(crate) fn child(&self, name: &OsStr) -> io::Result<Option<Self>> {
        Self::at(&self.proc_path().join(name))
    }

    /// Whether the entry `name` of this directory leads to the inode `id`.
    pub(crate) fn has_child(&self, name: &OsStr, id: InodeId) -> bool {
        let status = rustix::fs::statat(&self.handle, name, AtFlags::SYMLINK_NOFOLLOW);
        status.is_ok_and(|status| status.st_dev == id.device && status.st_ino == id.number)
    }

    pub(crate) fn metadata(&self) -> io::Result<Metadata> {
        self.handle.metadata()
    }

    /// Returns the path by which the inode was opened, updated for later renames. That directory
    /// entry may have been deleted.
    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        fs::read_link(self.proc_path())
    }

    /// Returns a path in `/proc` that leads to this inode, for as long as the handle is open.
    pub(super) fn proc_path(&self) -> PathBuf {
        own_descriptor_path(&*self.handle)
    }

    pub(crate) fn symlink_target(&self) -> io::Result<PathBuf> {
        let target = rustix::fs::readlinkat(&self.handle, "", Vec::new())?;
        Ok(OsStr::from_bytes(target.as_bytes()).into())
    }

    pub(crate) fn open_to_read(&self) -> io::Result<File> {
        let file = self.open(OFlags::RDONLY)?;
        // Turn off read-ahead, which would make preallocated space look like data instead of a
        // hole. If this call fails, the only effect is that copying the file takes longer.
        let _ = rustix::fs::fadvise(&file, 0, None, Advice::Random);
        Ok(file)
    }

    /// Opens the file for reads that leave nothing in the page cache. Their buffers must be aligned
    /// to a page.
    pub(crate) fn open_to_read_uncached(&self) -> io::Result<File> {
        self.open(OFlags::RDONLY | OFlags::DIRECT)
    }

    pub(crate) fn open_to_write(&self) -> io::Result<File> {
        self.open(OFlags::WRONLY)
    }

    /// Opens the inode, even if its permissions deny the owner this access.
    fn open(&self, access: OFlags) -> io::Result<File> {
        let path = self.proc_path();
        let flags = access | OFlags::CLOEXEC;
        let mut result = rustix::fs::open(&path, flags, Mode::empty());

        if matches!(result, Err(Errno::ACCESS)) {
            let original = self.metadata()?.permissions();
            let unlocked = Permissions::from_mode(original.mode() | OWNER_READ_WRITE);
            fs::set_permissions(&path, unlocked)?;
            result = rustix::fs::open(&path, flags, Mode::empty());
            fs::set_permissions(&path, original)?;
        }
        Ok(File::from(result?))
    }

    /// Returns the names in a directory, with their inode numbers.
    pub(crate) fn list(&self) -> io::Result<BTreeMap<OsString, u64>> {
        let mut buffer = Vec::with_capacity(LISTING_BUFFER_SIZE);
        let mut entries = RawDir::new(self.open(OFlags::RDONLY)?, buffer.spare_capacity_mut());

        let mut listing = BTreeMap::new();
        while let Some(entry) = entries.next() {
            let entry = match entry {
                Ok(entry) => entry,
                // The directory is deleted.
                Err(Errno::NOENT) => break,
                Err(errno) => return Err(errno.into()),
            };
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name != "." && name != ".." {
                listing.insert(name.to_owned(), entry.ino());
            }
        }
        Ok(listing)
    }

    /// Creates an empty inode at `path` with the same type, owner, mode and extended attributes as
    /// `self`. Works even if `self` has been deleted.
    pub(crate) fn create_empty_copy(&self, path: &Path) -> io::Result<()> {
        let metadata = self.metadata()?;
        if self.kind.is_symlink() {
            rustix::fs::symlink(self.symlink_target()?, path)?;
        } else if self.kind.is_dir() {
            fs::create_dir(path)?;
        } else {
            let kind = rustix::fs::FileType::from_raw_mode(metadata.mode());
            rustix::fs::mknodat(CWD, path, kind, Mode::RWXU, metadata.rdev())?;
        }

        lchown(path, Some(metadata.uid()), Some(metadata.gid()))?;
        if self.kind.is_symlink() {
            // `set_permissions` would change the link's target.
            return Ok(());
        }

        for (name, value) in self.extended_attributes()? {
            rustix::fs::lsetxattr(path, name, &value, XattrFlags::empty())?;
        }
        fs::set_permissions(path, metadata.permissions())
    }

    /// Returns the names and values of the extended attributes that users can set.
    pub(crate) fn extended_attributes(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let path = self.proc_path();
        // Most files have none, and need no large buffers.
        if rustix::fs::listxattr(&path, &mut [0_u8][..]) == Ok(0) {
            return Ok(Vec::new());
        }

        let mut name_buffer = vec![0_u8; MAX_ATTRIBUTE_SIZE];
        // This fails if the file system does not support extended attributes.
        let names_length = rustix::fs::listxattr(&path, &mut name_buffer[..]).unwrap_or(0);
        let user_names = name_buffer[..names_length]
            .split(|byte| *byte == 0)
            .filter(|name| name.starts_with(b"user."));

        let mut attributes = Vec::new();
        let mut value_buffer = vec![0_u8; MAX_ATTRIBUTE_SIZE];
        for name in user_names {
            match rustix::fs::getxattr(&path, name, &mut value_buffer[..]) {
                Ok(length) => attributes.push((name.to_vec(), value_buffer[..length].to_vec())),
                // The peer has just removed the attribute.
                Err(Errno::NODATA) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(attributes)
    }
}

/// Returns the path in `/proc` of a descriptor of this process.
pub(super) fn own_descriptor_path(fd: &impl AsRawFd) -> PathBuf {
    ProcDir::Own.descriptor_path(fd.as_raw_fd())
}

/// Moves a descriptor to a number from `MIN_HANDLE_FD` on, if that is possible. Raises the soft
/// limit on open files if necessary.
fn move_to_high_number(fd: OwnedFd) -> io::Result<OwnedFd> {
    if let Ok(moved) = fcntl_dupfd_cloexec(&fd, MIN_HANDLE_FD) {
        return Ok(moved);
    }

    // While few descriptors are in use, keep the default limit, which allows no high number.
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let are_few_in_use = (fd.as_raw_fd() as u64) < limit / 2;
    if limit <= MIN_HANDLE_FD as u64 && are_few_in_use {
        return Ok(fd);
    }

    open_files::raise_to(limit.max(MIN_HANDLE_FD as u64).saturating_mul(2));
    match fcntl_dupfd_cloexec(&fd, MIN_HANDLE_FD) {
        Ok(moved) => Ok(moved),
        // The hard limit is too low for a high descriptor number.
        Err(Errno::INVAL) => Ok(fd),
        Err(Errno::MFILE) => Err(io::Error::other(
            "too many open files (one per file on a disk): raise `ulimit -Hn`",
        )),
        Err(errno) => Err(errno.into()),
    }
}
