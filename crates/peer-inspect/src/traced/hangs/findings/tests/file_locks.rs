//! Cycles through file locks. Each node has its index as its name.

use peer_base::diag::file_lock::{AwaitedFileLock, FileLockWait, LockProcess};

use super::*;
use crate::traced::file_locks::BlockedLocker;

const RELEASE: Option<CycleEscape> = Some(CycleEscape::FileLockRelease);

fn peer(index: usize) -> LockProcess {
    LockProcess::Peer(NodeId::named(&index.to_string()))
}

/// A thread at `line` that waits for `file`, on which each list of `holders` shares one lock.
fn locker(line: u32, file: &str, holders: &[&[LockProcess]]) -> Actor {
    let lock = AwaitedFileLock {
        file: file.to_owned(),
        is_deleted: false,
        bytes: None,
        holders: holders.concat(),
    };
    let mut thread = Actor {
        is_thread: true,
        ..actor(line, &[], &[])
    };
    thread.set_file_lock(&BlockedLocker {
        tid: line,
        stack_pointer: 0,
        wait: FileLockWait {
            // The graph knows the waiter from the node of the actor.
            waiter: LockProcess::Test,
            lock,
        },
        holders_by_lock: holders.iter().map(|shared| shared.to_vec()).collect(),
    });
    thread
}

/// The lines of the members of each cycle, and its way out.
fn cycles(nodes: &[&[Actor]]) -> Vec<(Vec<u32>, Option<CycleEscape>)> {
    let cycles = found(nodes, &[]).cycles;
    cycles
        .iter()
        .map(|cycle| (lines(&cycle.members), cycle.way_out))
        .collect()
}

#[test]
fn nodes_that_wait_for_each_others_files_are_a_cycle() {
    let [one, two, three] = [(1, "a", 1), (2, "b", 2), (3, "c", 0)]
        .map(|(line, file, holder)| [locker(line, file, &[&[peer(holder)]])]);
    assert_eq!(cycles(&[&one, &two, &three]), [(vec![1, 2, 3], None)]);
}

#[test]
fn a_holder_that_does_not_wait_ends_the_chain() {
    let waiter = [locker(1, "a", &[&[peer(1)]])];
    assert_eq!(cycles(&[&waiter, &[]]), []);
    assert_eq!(cycles(&[&waiter, &[actor(2, &[], &[])]]), []);
    assert_eq!(cycles(&[&waiter, &[locker(2, "b", &[])]]), []);
}

#[test]
fn a_node_waits_for_itself_only_if_no_other_thread_can_release_the_lock() {
    let waiter = locker(1, "a", &[&[peer(0)]]);
    assert_eq!(cycles(&[std::slice::from_ref(&waiter)]), [(vec![1], None)]);
    assert_eq!(cycles(&[&[waiter, actor(2, &[], &[])]]), []);
}

#[test]
fn another_thread_of_a_holder_is_a_way_out_unless_it_is_stuck() {
    let first = [locker(1, "a", &[&[peer(1)]])];
    let mut second = locker(2, "b", &[&[peer(0)]]);
    second.holds.push(Holding::Certain(Resource::Memory(7)));

    let with_sleeper = [second.clone(), actor(3, &[], &[])];
    assert_eq!(cycles(&[&first, &with_sleeper]), [(vec![1, 2], RELEASE)]);

    let with_stuck_thread = [actor(3, &[lock(7)], &[]), second.clone()];
    assert_eq!(cycles(&[&first, &with_stuck_thread]), [(vec![1, 2], None)]);

    // This thread only seems stuck until the holder of its lock has been examined.
    let with_free_locker = [second, locker(3, "c", &[&[LockProcess::Test]])];
    assert_eq!(
        cycles(&[&first, &with_free_locker]),
        [(vec![1, 2], RELEASE)]
    );
}

#[test]
fn one_stuck_lock_is_enough_but_all_who_share_it_must_be_stuck() {
    let second = [locker(2, "b", &[&[peer(0)]])];

    let two_readers = [locker(1, "a", &[&[LockProcess::Test], &[peer(1)]])];
    assert_eq!(cycles(&[&two_readers, &second]), [(vec![1, 2], None)]);

    let inherited = [locker(1, "a", &[&[LockProcess::Test, peer(1)]])];
    assert_eq!(cycles(&[&inherited, &second]), [(vec![1, 2], RELEASE)]);
}
