//! Renders a wait for a file lock, with the file and its holders.

use peer_base::diag::file_lock::{AwaitedFileLock, FileLockWait, LockProcess};
use peer_base::diag::node_id::NodeId;
use peer_base::text::sanitize;

use crate::phrases::join_with_and;

/// Renders the wait of a process as a sentence.
pub(super) fn render_wait(wait: &FileLockWait) -> String {
    let phrase = describe_lock(&wait.lock, &wait.waiter);
    format!("{} {phrase}", name_process(&wait.waiter))
}

/// Says what a thread of `node` waits for: ``waits for a lock on `db`, which `a` holds``.
pub(super) fn describe_wait_of_node(lock: &AwaitedFileLock, node: &NodeId) -> String {
    describe_lock(lock, &LockProcess::Peer(node.clone()))
}

fn describe_lock(lock: &AwaitedFileLock, waiter: &LockProcess) -> String {
    let part = match lock.bytes {
        None => String::new(),
        Some((first, None)) => format!("the bytes from {first} of "),
        Some((first, Some(last))) if first == last => format!("byte {first} of "),
        Some((first, Some(last))) => format!("the bytes {first} to {last} of "),
    };
    let deleted = if lock.is_deleted {
        "the deleted file "
    } else {
        ""
    };

    let name_holder = |holder: &LockProcess| {
        let itself = if holder == waiter { " itself" } else { "" };
        format!("{}{itself}", name_process(holder))
    };
    let holders: Vec<String> = lock.holders.iter().map(name_holder).collect();
    let clause = match &holders[..] {
        [] => "whose holder was not found".to_owned(),
        [only] => format!("which {only} holds"),
        several => format!("which {} hold", join_with_and(several)),
    };

    let file = quote(&lock.file);
    format!("waits for a lock on {part}{deleted}{file}, {clause}")
}

fn name_process(process: &LockProcess) -> String {
    match process {
        LockProcess::Peer(node) => node.to_string(),
        LockProcess::Child { node, pid, name } => {
            format!("a child of {node} ({}, pid {pid})", quote(name))
        }
        LockProcess::Test => "the test's process".to_owned(),
        LockProcess::Other { pid, name } => format!("another process ({}, pid {pid})", quote(name)),
    }
}

/// Quotes the name of a file or of a process, which may contain any character.
fn quote(name: &str) -> String {
    let one_line = name.replace('\n', "\\n");
    let text = sanitize::text(&one_line);
    format!("`{}`", sanitize::escape_workflow_commands(&text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cause::samples::file_lock;

    fn described(lock: &AwaitedFileLock) -> String {
        describe_wait_of_node(lock, &NodeId::named("a"))
    }

    #[test]
    fn a_wait_names_each_kind_of_holder() {
        let mut lock = file_lock("db", &[]);
        assert_eq!(
            described(&lock),
            "waits for a lock on `db`, whose holder was not found"
        );

        lock.holders.push(LockProcess::Test);
        assert_eq!(
            described(&lock),
            "waits for a lock on `db`, which the test's process holds"
        );

        lock = file_lock("db", &["a", "b"]);
        lock.holders.push(LockProcess::Child {
            node: NodeId::named("b"),
            pid: 7,
            name: "sleep".to_owned(),
        });
        lock.holders.push(LockProcess::Other {
            pid: 8,
            name: "vi".to_owned(),
        });
        assert_eq!(
            described(&lock),
            "waits for a lock on `db`, which `a` itself, `b`, a child of `b` (`sleep`, pid 7) and \
             another process (`vi`, pid 8) hold"
        );
    }

    #[test]
    fn a_wait_names_the_part_of_a_deleted_file_in_one_line() {
        for (bytes, part) in [
            ((1, None), "the bytes from 1"),
            ((1, Some(1)), "byte 1"),
            ((1, Some(9)), "the bytes 1 to 9"),
        ] {
            let lock = AwaitedFileLock {
                is_deleted: true,
                bytes: Some(bytes),
                ..file_lock("d\nb", &["b"])
            };
            assert_eq!(
                described(&lock),
                format!("waits for a lock on {part} of the deleted file `d\\nb`, which `b` holds")
            );
        }
    }
}
