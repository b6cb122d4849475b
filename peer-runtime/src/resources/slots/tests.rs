//! Tests the node budget with real processes and threads.

use std::fs;
use std::io::{BufRead, BufReader};
#[cfg(unix)]
use std::os::fd::AsFd;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;

use super::*;
use crate::os::private_dir;

const DEADLINE: Duration = Duration::from_secs(30);

const DIRECTORY_VARIABLE: &str = "PEER_TEST_SLOTS";

struct TempSlotDir(PathBuf);

impl TempSlotDir {
    fn new() -> Self {
        let path =
            std::env::temp_dir().join(peer_base::text::unique_name::random_name("peer-slots"));
        private_dir::create(&path).unwrap();
        Self(path)
    }

    fn slots(&self, budget: u32) -> SlotPool {
        SlotPool::open(&self.0, budget).unwrap()
    }

    /// Runs a test of this module in another process, which finds the same slots through
    /// [`DIRECTORY_VARIABLE`].
    fn child(&self, test: &str) -> Child {
        let mut command = Command::new(std::env::current_exe().unwrap());
        let (_crate, module) = module_path!().split_once("::").unwrap();
        command.args(["--exact", &format!("{module}::{test}"), "--nocapture"]);
        command
            .env(DIRECTORY_VARIABLE, &self.0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    }
}

impl Drop for TempSlotDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn acquire_slots(slots: &SlotPool, weight: u32) -> HeldSlots {
    slots
        .acquire(weight, &LeaseWaitCanceller::new().unwrap(), &mut |_| {})
        .unwrap()
        .expect("not cancelled")
}

/// Runs `wait` on another thread, and panics if it does not return before the deadline.
#[track_caller]
fn within<T: Send + 'static>(description: &str, wait: impl FnOnce() -> T + Send + 'static) -> T {
    let (result_tx, result_rx) = mpsc::channel();
    thread::spawn(move || result_tx.send(wait()));
    result_rx
        .recv_timeout(DEADLINE)
        .unwrap_or_else(|error| panic!("waited for {description}: {error}"))
}

/// Takes both slots, and starts a child that keeps a copy of the descriptor of the second one.
#[cfg(unix)]
fn hold_all_slots(directory: &Path) {
    let slots = SlotPool::open(directory, 2).unwrap();
    let taken = acquire_slots(&slots, 2);
    let copy = taken.locks[1].as_fd().try_clone_to_owned().unwrap();
    let mut child = Command::new("sleep")
        .arg("1000")
        .stdin(copy)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    println!("ready {}", child.id());
    child.wait().unwrap();
}

#[test]
#[cfg(unix)] // Needs descriptors.
fn the_death_of_a_holder_is_a_release() {
    if let Some(directory) = std::env::var_os(DIRECTORY_VARIABLE) {
        return hold_all_slots(Path::new(&directory));
    }

    let folder = TempSlotDir::new();
    let slots = Arc::new(folder.slots(2));
    let mut holder = folder.child("the_death_of_a_holder_is_a_release");
    let lines = BufReader::new(holder.stdout.as_mut().unwrap()).lines();
    let sleeper_pid = lines
        .map_while(Result::ok)
        .find_map(|line| line.split_once("ready ").map(|(_, pid)| pid.to_owned()));
    let sleeper_pid = sleeper_pid.expect("the holder runs");

    let waiting = Arc::clone(&slots);
    let one = thread::spawn(move || acquire_slots(&waiting, 1));
    holder.kill().unwrap();
    holder.wait().unwrap();
    let one = within("a slot of the dead process", move || one.join()).unwrap();
    // The second slot stays locked, because the holder's child still has a copy of its descriptor,
    // as any child does between `fork` and `exec`.
    assert!(lock::try_acquire(&slots.slot_files[1]).unwrap().is_none());

    let waiting = Arc::clone(&slots);
    let other = thread::spawn(move || acquire_slots(&waiting, 1));
    assert!(
        Command::new("sh")
            .args(["-c", "kill -KILL $0", &sleeper_pid])
            .status()
            .unwrap()
            .success()
    );
    let other = within("the slot of the child", move || other.join()).unwrap();

    drop(one);
    drop(other);
    assert_eq!(
        within("both slots", move || acquire_slots(&slots, 2))
            .locks
            .len(),
        2
    );
}

#[test]
fn a_waiting_test_gets_the_slots_of_a_killed_process() {
    if let Some(directory) = std::env::var_os(DIRECTORY_VARIABLE) {
        let slots = SlotPool::open(Path::new(&directory), 2).unwrap();
        let _taken = acquire_slots(&slots, 2);
        println!("ready");
        std::io::stdin().read_line(&mut String::new()).unwrap();
        return;
    }

    let folder = TempSlotDir::new();
    let slots = folder.slots(2);
    let mut holder = folder.child("a_waiting_test_gets_the_slots_of_a_killed_process");
    let lines = BufReader::new(holder.stdout.as_mut().unwrap()).lines();
    let is_ready = lines
        .map_while(Result::ok)
        .any(|line| line.ends_with("ready"));
    assert!(is_ready);
    assert!(lock::try_acquire(&slots.slot_files[0]).unwrap().is_none());

    let waiter = thread::spawn(move || acquire_slots(&slots, 2));
    holder.kill().unwrap();
    holder.wait().unwrap();
    let taken = within("the slots of the dead process", move || waiter.join()).unwrap();
    assert_eq!(taken.locks.len(), 2);
}

/// A released slot must become free even if a forked child process still has the slot's descriptor
/// open.
#[test]
#[cfg(unix)] // Needs descriptors.
fn a_slot_is_free_although_its_fifo_is_open() {
    let folder = TempSlotDir::new();
    let slots = folder.slots(1);
    let taken = acquire_slots(&slots, 1);
    let copy = taken.locks[0].as_fd().try_clone_to_owned().unwrap();

    let (waiting_tx, waiting_rx) = mpsc::channel();
    let waiter = thread::spawn(move || {
        let mut before_wait = || {
            let _ = waiting_tx.send(());
            Duration::MAX
        };
        lock::acquire(
            &slots.slot_files[..1],
            1,
            &LeaseWaitCanceller::new().unwrap(),
            &mut before_wait,
        )
        .unwrap()
        .is_some()
    });

    waiting_rx.recv_timeout(DEADLINE).unwrap();
    drop(taken);
    assert!(within("the slot", move || waiter.join()).unwrap());
    drop(copy);
}

#[test]
fn an_exclusive_test_gets_its_turn_while_others_keep_coming() {
    let folder = TempSlotDir::new();
    let slots = Arc::new(folder.slots(4));
    // The exclusive test has a smaller budget than the others.
    let small_pool = Arc::new(folder.slots(2));

    let should_stop = Arc::new(AtomicBool::new(false));
    let held = Arc::new(AtomicU32::new(0));
    let light_tests: Vec<_> = (0..5)
        .map(|_| {
            let slots = Arc::clone(&slots);
            let should_stop = Arc::clone(&should_stop);
            let held = Arc::clone(&held);
            thread::spawn(move || {
                while !should_stop.load(Ordering::SeqCst) {
                    let _one = acquire_slots(&slots, 1);
                    held.fetch_add(1, Ordering::SeqCst);
                    thread::yield_now();
                    held.fetch_sub(1, Ordering::SeqCst);
                }
            })
        })
        .collect();

    for _ in 0..20 {
        let small_pool = Arc::clone(&small_pool);
        let all_slots = within("all slots", move || {
            acquire_slots(&small_pool, EXCLUSIVE_WEIGHT)
        });
        assert_eq!(
            (all_slots.locks.len(), held.load(Ordering::SeqCst)),
            (256, 0)
        );
    }

    should_stop.store(true, Ordering::SeqCst);
    for thread in light_tests {
        within("a light test", move || thread.join()).unwrap();
    }
}

#[test]
fn a_cancelled_wait_ends_and_holds_nothing() {
    let folder = TempSlotDir::new();
    let slots = Arc::new(folder.slots(3));
    let one = acquire_slots(&slots, 1);
    let cancel = Arc::new(LeaseWaitCanceller::new().unwrap());

    // One of these threads waits for slots, and the others wait for the turn lock.
    let waiting: Vec<_> = (0..3)
        .map(|_| {
            let slots = Arc::clone(&slots);
            let cancel = Arc::clone(&cancel);
            thread::spawn(move || slots.acquire(3, &cancel, &mut |_| {}).unwrap().is_none())
        })
        .collect();

    cancel.cancel();
    cancel.cancel();
    for thread in waiting {
        assert!(within("a cancelled wait", move || thread.join()).unwrap());
    }
    assert!(
        slots.acquire(1, &cancel, &mut |_| {}).unwrap().is_none(),
        "later ones, too"
    );

    let others = within("the other slots", move || acquire_slots(&slots, 2));
    drop((one, others));
}

#[test]
fn a_weight_is_at_least_one_and_at_most_the_budget() {
    let folder = TempSlotDir::new();
    let small_pool = folder.slots(2);
    let large_pool = folder.slots(4);
    for (weight, taken) in [(0, 1), (1, 1), (2, 2), (1000, 2)] {
        assert_eq!(
            acquire_slots(&small_pool, weight).locks.len(),
            taken,
            "weight {weight}"
        );
    }

    // The slots of the smaller budget are a subset of the slots of the larger budget.
    let all_slots = acquire_slots(&small_pool, 2);
    assert_eq!(acquire_slots(&large_pool, 2).locks.len(), 2);
    drop(all_slots);

    let alone = acquire_slots(&small_pool, EXCLUSIVE_WEIGHT);
    assert!(
        lock::try_acquire(&large_pool.slot_files[3])
            .unwrap()
            .is_none(),
        "beyond the smaller budget"
    );
    drop(alone);
    assert_eq!(
        (folder.slots(0).budget, folder.slots(u32::MAX).budget),
        (1, 256)
    );
}

#[test]
fn a_child_has_a_pool_of_its_own_only_while_its_parent_holds_slots() {
    if let Some(directory) = std::env::var_os(DIRECTORY_VARIABLE) {
        let directory = Path::new(&directory);
        let slots = SlotPool::open_for_this_process(directory, 1).unwrap();
        let is_nested = slots.turn_file.parent() != Some(directory);
        let alone = acquire_slots(&slots, EXCLUSIVE_WEIGHT);
        println!("nested: {is_nested}, slots: {}", alone.locks.len());
        return;
    }

    let folder = TempSlotDir::new();
    let assert_child_says = |expected: &str| {
        let child = folder.child("a_child_has_a_pool_of_its_own_only_while_its_parent_holds_slots");
        let output = within("the child", move || child.wait_with_output()).unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.contains(expected), "{text}");
    };

    let taken = acquire_slots(&folder.slots(1), 1);
    assert_child_says("nested: true, slots: 256");
    drop(taken);
    assert_child_says("nested: false, slots: 256");
}

#[test]
fn a_release_removes_only_its_own_record() {
    let folder = TempSlotDir::new();
    let slots = folder.slots(2);
    let first = acquire_slots(&slots, 1);
    let _bystander = acquire_slots(&slots, 1);

    drop(first);
    assert!(!folder.0.join("slot-0.holder").exists());
    assert!(folder.0.join("slot-1.holder").exists());
}
