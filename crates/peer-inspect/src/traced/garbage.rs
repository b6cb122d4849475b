//! The fuzz target of the task reader.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{Deadline, UNLIMITED};

use super::memory::Memory;
use super::module::{self, LoadedExecutable};
use super::sample::Sample;
use super::tasks::{Task, TaskReader, TaskTypes};

/// The tasks of this process. They are searched only once.
struct OwnTasks {
    types: &'static Mutex<TaskTypes>,
    image: Range<u64>,
    tasks: Vec<Task>,
}

static OWN_TASKS: LazyLock<OwnTasks> = LazyLock::new(find_own_tasks);

/// Reads each task of this process as if `input` had overwritten the task's memory. The first byte
/// of `input` chooses the offset within the task, and the remaining bytes are the data. The process
/// must have full debug information, and its tasks must never finish.
pub fn tasks(input: &[u8]) {
    let own = &*OWN_TASKS;
    let [offset_in_words, garbage @ ..] = input else {
        return;
    };
    let offset = size_of::<u64>() * usize::from(*offset_in_words);

    for task in &own.tasks {
        let memory = own_memory().with_garbage(task.address, offset, garbage);
        let reader = TaskReader {
            types: own.types,
            memory: &memory,
            image: own.image.clone(),
        };
        reader.read(*task);
    }
}

fn find_own_tasks() -> OwnTasks {
    let sample = Sample::without_threads(std::process::id()).expect("a sample of this process");
    let LoadedExecutable { module, image } = module::executable(&sample).expect("its executable");
    let reader = TaskReader {
        types: module.task_types(),
        memory: &own_memory(),
        image,
    };

    let mut notes = BTreeSet::new();
    let tasks = reader.find(Deadline::after(UNLIMITED), &mut notes);
    let is_readable = |task: &Task| !reader.read(*task).branches.is_empty();
    assert!(
        tasks.iter().any(is_readable),
        "no task is readable: {notes:?}"
    );

    OwnTasks {
        types: module.task_types(),
        image: reader.image,
        tasks,
    }
}

fn own_memory() -> Memory {
    Memory::open(std::process::id()).expect("the memory of this process")
}
