//! Lists the System V objects of macOS through the sysctl that ipcs(1) uses.
//!
//! That interface is open to every user, but Apple may change it. The kernel checks its version and
//! the size of a row, so after a change nothing is listed, and nothing is removed.

use std::ffi::{CStr, c_int, c_void};
use std::io;

use super::rows::{SegmentRow, SemaphoreSet, SharedMemorySegment, from_unix_seconds};

/// The constants of XNU's `sys/ipcs.h`.
const IPCS_MAGIC: c_int = 1;
const IPCS_SHM_ITER: c_int = 0x2;
const IPCS_SEM_ITER: c_int = 0x20;

/// `struct IPCS_command` of the same header.
#[repr(C)]
struct IpcsCommand {
    magic: c_int,
    operation: c_int,
    /// The first slot to search. The kernel moves it past the slot that it returns.
    cursor: c_int,
    row_size: c_int,
    row: *mut c_void,
}

#[derive(Default, PartialEq)]
pub(crate) struct SegmentTable(Vec<SegmentRow>);

impl SegmentTable {
    pub(crate) fn read() -> Option<Self> {
        // SAFETY: the struct has only numbers and a raw pointer.
        let slots =
            unsafe { read_used_slots::<libc::shmid_ds>(c"kern.sysv.ipcs.shm", IPCS_SHM_ITER) }?;
        let rows = slots.into_iter().filter_map(|(slot, row)| {
            Some(SegmentRow {
                segment: SharedMemorySegment {
                    id: object_id(slot, row.shm_perm),
                    size: row.shm_segsz as u64,
                    creator_pid: row.shm_cpid.cast_unsigned(),
                    creator_uid: row.shm_perm.cuid,
                },
                is_attached: row.shm_nattch != 0,
                changed_at: from_unix_seconds(row.shm_ctime)?,
            })
        });
        Some(Self(rows.collect()))
    }

    pub(crate) fn rows(&self) -> Vec<SegmentRow> {
        self.0.clone()
    }
}

pub(super) fn semaphore_sets() -> Vec<SemaphoreSet> {
    // SAFETY: the struct has only numbers.
    let slots = unsafe { read_used_slots::<libc::semid_ds>(c"kern.sysv.ipcs.sem", IPCS_SEM_ITER) };
    let sets = slots.into_iter().flatten().filter_map(|(slot, row)| {
        Some(SemaphoreSet {
            id: object_id(slot, row.sem_perm),
            count: row.sem_nsems.into(),
            creator_uid: row.sem_perm.cuid,
            changed_at: from_unix_seconds(row.sem_ctime)?,
        })
    });
    sets.collect()
}

/// An id has the slot of the object in its lower half, and counts the uses of that slot above it.
fn object_id(slot: c_int, permissions: libc::ipc_perm) -> i32 {
    (i32::from(permissions._seq) << 16) | (slot & 0xffff)
}

/// Returns the index and the row of each used slot in a table of the kernel.
///
/// # Safety
/// Any bytes must be a valid `Row`.
unsafe fn read_used_slots<Row>(name: &CStr, operation: c_int) -> Option<Vec<(c_int, Row)>> {
    let mut slots = Vec::new();
    let mut cursor = 0;
    loop {
        // SAFETY: the caller guarantees that zeroes are valid.
        let mut row: Row = unsafe { std::mem::zeroed() };
        let mut query = IpcsCommand {
            magic: IPCS_MAGIC,
            operation,
            cursor,
            row_size: size_of::<Row>() as c_int,
            row: (&raw mut row).cast(),
        };

        let mut size = size_of::<IpcsCommand>();
        // The query is both the input and the output of the call.
        let buffer = (&raw mut query).cast();
        // SAFETY: the kernel writes `size` bytes to the query, and `row_size` bytes to the row.
        let result =
            unsafe { libc::sysctlbyname(name.as_ptr(), buffer, &raw mut size, buffer, size) };
        if result != 0 {
            // These errors mean that no used slot follows, or no slot at all.
            let errno = io::Error::last_os_error().raw_os_error();
            return matches!(errno, Some(libc::ENOENT | libc::ERANGE)).then_some(slots);
        }

        cursor = query.cursor;
        slots.push((cursor - 1, row));
    }
}
