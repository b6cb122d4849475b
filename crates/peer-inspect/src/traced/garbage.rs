//! The fuzz target of the task reader.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{Deadline, UNLIMITED};

use super::memory::Memory;
use super::module;
use super::sample::Sample;
use super::tasks::{Task, TaskTypes, Tasks};

/// Reads each task of this process as if `input` had overwritten the task's memory. The first byte
/// of `input` chooses the offset within the task, and the remaining bytes are the data. The process
/// must have full debug information, and its tasks must never finish.
pub fn tasks(input: &[u8]) {
    static OWN: LazyLock<(&Mutex<TaskTypes>, Range<u64>, Vec<Task>)> = LazyLock::new(|| {
        let sample =
            Sample::copied(std::process::id(), Vec::new()).expect("a sample of this process");
        let (module, image) = module::executable(&sample).expect("its executable");
        let (tasks, mut notes) = (
            Tasks {
                types: module.tasks(),
                memory: &memory(),
                image,
            },
            BTreeSet::new(),
        );
        let found = tasks.find(Deadline::after(UNLIMITED), &mut notes);
        assert!(
            found
                .iter()
                .any(|task| !tasks.read(*task).branches.is_empty()),
            "no task is readable: {notes:?}"
        );
        (module.tasks(), tasks.image, found)
    });
    let ((types, image, found), [offset, bytes @ ..]) = (&*OWN, input) else {
        return;
    };
    for task in found {
        let memory = memory().with_garbage(task.address, 8 * usize::from(*offset), bytes);
        Tasks {
            types,
            memory: &memory,
            image: image.clone(),
        }
        .read(*task);
    }
}

fn memory() -> Memory {
    Memory::of(std::process::id()).expect("the memory of this process")
}
