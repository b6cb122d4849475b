//! A handle to a file or directory. The handle stays valid across renames, and keeps the inode
//! number from being reused.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileType, Metadata, Permissions};
use std::io;
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use peer_base::os::open_files;
use peer_base::os::procfs::ProcDir;
use rustix::fs::{Advice, AtFlags, CWD, Mode, OFlags, RawDir, XattrFlags};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// The lowest descriptor number for inode handles. Lower numbers are left to the test, because
/// `select` works only with numbers below 1024.
const LOWEST: RawFd = 1024;
/// The buffer size for listing a directory. A listing is atomic only if it takes a single read, so
/// the buffer is large enough for about 100,000 names.
const LISTING: usize = 4 << 20;
/// The kernel's size limit for an extended attribute's value, and for the list of attribute names.
const ATTRIBUTE: usize = 64 << 10;

/// Identifies an inode for as long as it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct InodeId {
    pub(crate) number: u64,
    device: u64,
}

impl InodeId {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            number: metadata.ino(),
        }
    }

    /// Returns the ids that have this number, on any device.
    pub(crate) fn with_number(number: u64) -> RangeInclusive<Self> {
        Self { number, device: 0 }..=Self {
            number,
            device: u64::MAX,
        }
    }
}

/// Identifies an inode by its id and creation time, without holding a handle. A later inode that
/// reuses the number within the same clock tick may compare equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Birth(InodeId, Option<SystemTime>);

impl Birth {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        Self(InodeId::of(metadata), metadata.created().ok())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Inode {
    pub(super) handle: Arc<File>,
    pub(crate) id: InodeId,
    pub(crate) birth: Birth,
    pub(crate) kind: FileType,
}

impl Inode {
    /// Returns `None` if nothing is at `path`. Does not follow a final symbolic link.
    pub(crate) fn at(path: &Path) -> io::Result<Option<Self>> {
        Self::resolve(path, OFlags::NOFOLLOW)
    }

    pub(super) fn resolve(path: &Path, flags: OFlags) -> io::Result<Option<Self>> {
        let handle =
            match rustix::fs::open(path, flags | OFlags::PATH | OFlags::CLOEXEC, Mode::empty()) {
                Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::NAMETOOLONG) => {
                    return Ok(None);
                }
                opened => File::from(move_up(opened?)?),
            };
        let metadata = handle.metadata()?;
        let (id, birth, kind) = (
            InodeId::of(&metadata),
            Birth::of(&metadata),
            metadata.file_type(),
        );
        Ok(Some(Self {
            handle: Arc::new(handle),
            id,
            birth,
            kind,
        }))
    }

    pub(crate) fn child(&self, name: &OsStr) -> io::Result<Option<Self>> {
        Self::at(&self.link().join(name))
    }

    pub(crate) fn has_child(&self, name: &OsStr, id: InodeId) -> bool {
        let status = rustix::fs::statat(&self.handle, name, AtFlags::SYMLINK_NOFOLLOW);
        status.is_ok_and(|status| (status.st_dev, status.st_ino) == (id.device, id.number))
    }

    pub(crate) fn metadata(&self) -> io::Result<Metadata> {
        self.handle.metadata()
    }

    /// Returns the path by which the inode was opened, updated for later renames. That directory
    /// entry may have been deleted.
    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        fs::read_link(self.link())
    }

    pub(super) fn link(&self) -> PathBuf {
        link_of(&*self.handle)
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

    /// Returns the target of a symbolic link.
    pub(crate) fn target(&self) -> io::Result<PathBuf> {
        Ok(
            OsStr::from_bytes(rustix::fs::readlinkat(&self.handle, "", Vec::new())?.as_bytes())
                .into(),
        )
    }

    pub(crate) fn open_to_write(&self) -> io::Result<File> {
        self.open(OFlags::WRONLY)
    }

    /// Opens the inode, even if its permissions deny the owner this access.
    fn open(&self, access: OFlags) -> io::Result<File> {
        let open = || rustix::fs::open(self.link(), access | OFlags::CLOEXEC, Mode::empty());
        let mut opened = open();
        if matches!(opened, Err(Errno::ACCESS)) {
            let permissions = self.metadata()?.permissions();
            fs::set_permissions(
                self.link(),
                Permissions::from_mode(permissions.mode() | 0o600),
            )?;
            opened = open();
            fs::set_permissions(self.link(), permissions)?;
        }
        Ok(opened?.into())
    }

    /// The names in a directory, with their inode numbers.
    pub(crate) fn list(&self) -> io::Result<BTreeMap<OsString, u64>> {
        let mut buffer = Vec::with_capacity(LISTING);
        let mut entries = RawDir::new(self.open(OFlags::RDONLY)?, buffer.spare_capacity_mut());
        let mut listing = BTreeMap::new();
        while let Some(entry) = entries.next() {
            let entry = match entry {
                Err(Errno::NOENT) => break, // The directory is deleted.
                entry => entry?,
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
    pub(crate) fn replicate(&self, path: &Path) -> io::Result<()> {
        let metadata = self.metadata()?;
        if self.kind.is_symlink() {
            rustix::fs::symlink(self.target()?, path)?;
        } else if self.kind.is_dir() {
            fs::create_dir(path)?;
        } else {
            let kind = rustix::fs::FileType::from_raw_mode(metadata.mode());
            rustix::fs::mknodat(CWD, path, kind, Mode::RWXU, metadata.rdev())?;
        }
        std::os::unix::fs::lchown(path, Some(metadata.uid()), Some(metadata.gid()))?;
        if self.kind.is_symlink() {
            return Ok(());
        }
        for (name, value) in self.extended_attributes()? {
            rustix::fs::lsetxattr(path, name, &value, XattrFlags::empty())?;
        }
        fs::set_permissions(path, metadata.permissions())
    }

    /// Returns the names and values of the extended attributes that users can set.
    pub(crate) fn extended_attributes(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let mut attributes = Vec::new();
        // Most files have none, and need no large buffers.
        if rustix::fs::listxattr(self.link(), &mut [0_u8][..]) == Ok(0) {
            return Ok(attributes);
        }
        let (mut names, mut value) = (vec![0_u8; ATTRIBUTE], vec![0_u8; ATTRIBUTE]);
        // Fails if the file system does not support extended attributes.
        let length = rustix::fs::listxattr(self.link(), &mut names[..]).unwrap_or(0);
        for name in names[..length]
            .split(|byte| *byte == 0)
            .filter(|name| name.starts_with(b"user."))
        {
            match rustix::fs::getxattr(self.link(), name, &mut value[..]) {
                Err(Errno::NODATA) => {} // The peer has just removed it.
                length => attributes.push((name.to_vec(), value[..length?].to_vec())),
            }
        }
        Ok(attributes)
    }
}

pub(super) fn link_of(fd: &impl AsRawFd) -> PathBuf {
    ProcDir::Own.descriptor_path(fd.as_raw_fd())
}

/// Moves a descriptor to a high number. Raises the soft limit on open files if necessary.
fn move_up(fd: OwnedFd) -> io::Result<OwnedFd> {
    if let Ok(moved) = rustix::io::fcntl_dupfd_cloexec(&fd, LOWEST) {
        return Ok(moved);
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if limit <= LOWEST as u64 && (fd.as_raw_fd() as u64) < limit / 2 {
        return Ok(fd); // While few descriptors are in use, keep the default limit.
    }
    open_files::raise_to(limit.max(LOWEST as u64).saturating_mul(2));
    match rustix::io::fcntl_dupfd_cloexec(&fd, LOWEST) {
        Err(Errno::INVAL) => Ok(fd), // The hard limit is too low for a high descriptor number.
        Err(Errno::MFILE) => Err(io::Error::other(
            "too many open files (one per file on a disk): raise `ulimit -Hn`",
        )),
        moved => Ok(moved?),
    }
}
