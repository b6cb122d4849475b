//! A set of shapes in a file of limited size, which many processes may use at once.
//!
//! The file is an array of slots of eight bytes. A shape has two slots, which its own bits choose,
//! and is in the set if either of them holds it. Inserting it overwrites both.
//!
//! So there is no lock, no header and nothing to repair. A damaged slot, or one that another shape
//! has taken, matches nothing, and the next passing test writes it again. Only the last slot must
//! be intact, because it shows that the file is a table.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use peer_report::foreign::log_shapes::MessageShape;

/// Enough for thousands of shapes, in a file of at most 512 KiB.
const SLOT_COUNT: u64 = 1 << 16;
const SLOT_BYTES: usize = size_of::<u64>();

pub(super) struct ShapeTable(File);

impl ShapeTable {
    /// Opens the table for [`Self::contains`].
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        nonblocking().read(true).open(path).map(Self)
    }

    /// Opens the table for [`Self::insert`], and creates it if it is missing.
    ///
    /// Proof of ownership: the file is empty, or ends with a slot that holds a shape of that slot.
    /// Any other file is refused.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent)?;
        }
        let mut options = nonblocking();
        options.read(true).write(true).create(true).truncate(false);
        let table = Self(options.open(path)?);

        if !table.is_table()? {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(table)
    }

    /// Only an insertion makes a table longer, so its last slot is never empty.
    fn is_table(&self) -> io::Result<bool> {
        let length = self.0.metadata()?.len();
        let Some(last_offset) = length.checked_sub(SLOT_BYTES as u64) else {
            return Ok(length == 0);
        };

        let mut slot = [0; SLOT_BYTES];
        self.0.read_exact_at(&mut slot, last_offset)?;
        let shape = MessageShape(u64::from_le_bytes(slot));
        Ok(slot_offsets(shape).contains(&last_offset))
    }

    pub(super) fn insert(&self, shape: MessageShape) -> io::Result<()> {
        for offset in slot_offsets(shape) {
            self.0.write_all_at(&shape.0.to_le_bytes(), offset)?;
        }
        Ok(())
    }

    pub(super) fn contains(&self, shape: MessageShape) -> bool {
        slot_offsets(shape).into_iter().any(|offset| {
            let mut slot = [0; SLOT_BYTES];
            self.0.read_exact_at(&mut slot, offset).is_ok() && slot == shape.0.to_le_bytes()
        })
    }
}

/// With these options, a pipe in the place of the file cannot hold up a test.
fn nonblocking() -> OpenOptions {
    let mut options = File::options();
    options.custom_flags(rustix::fs::OFlags::NONBLOCK.bits().cast_signed());
    options
}

fn slot_offsets(MessageShape(hash): MessageShape) -> [u64; 2] {
    [hash, hash >> 32].map(|bits| (bits % SLOT_COUNT) * SLOT_BYTES as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shapes(range: std::ops::Range<u64>) -> impl Iterator<Item = MessageShape> {
        range.map(|number| MessageShape(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1))
    }

    fn new_path() -> std::path::PathBuf {
        std::env::temp_dir().join(peer_base::text::unique_name::random_name("peer-shapes"))
    }

    fn count_known(path: &Path, range: std::ops::Range<u64>) -> usize {
        let table = ShapeTable::open(path).unwrap();
        shapes(range).filter(|it| table.contains(*it)).count()
    }

    fn insert_all(path: &Path, range: std::ops::Range<u64>) {
        let table = ShapeTable::create(path).unwrap();
        shapes(range).for_each(|shape| table.insert(shape).unwrap());
    }

    #[test]
    fn writers_at_the_same_time_lose_nothing() {
        let path = &new_path();
        std::thread::scope(|scope| {
            for writer in 0..8 {
                scope.spawn(move || insert_all(path, writer * 50..(writer + 1) * 50));
            }
        });
        assert_eq!(count_known(path, 0..400), 400);
        assert_eq!(count_known(path, 400..4_000), 0);
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_full_table_does_not_grow_and_has_the_newest_shapes() {
        let path = &new_path();
        insert_all(path, 0..100_000);
        assert!(path.metadata().unwrap().len() <= 512 << 10);
        assert_eq!(count_known(path, 99_950..100_000), 50);
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_damaged_table_knows_nothing_until_it_is_written_again() {
        let path = &new_path();
        // The last slot of a full table may hold the shape that has all bits set.
        for damage in [Vec::new(), vec![0xff; 512 << 10]] {
            std::fs::write(path, damage).unwrap();
            assert_eq!(count_known(path, 0..50), 0);
            insert_all(path, 0..50);
            assert_eq!(count_known(path, 0..50), 50);
        }
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_file_that_is_no_table_is_not_written() {
        let path = &new_path();
        for content in [
            b"cut".to_vec(),
            b"my own messages\n".to_vec(),
            vec![0; 4096],
            vec![0xff; 1 << 20],
        ] {
            std::fs::write(path, &content).unwrap();
            assert!(ShapeTable::create(path).is_err());
            assert_eq!(count_known(path, 0..50), 0);
            assert_eq!(std::fs::read(path).unwrap(), content);
        }
        std::fs::remove_file(path).unwrap();
    }
}
