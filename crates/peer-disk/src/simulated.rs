//! The simulated disk. The peer works in a real directory. Each sync copies the synced data into an
//! in-memory *image*, and a power loss restores the directory from that image. What the image holds
//! is called *durable*.
//!
//! ```text
//! the peer                 real directory     image
//! writes "one" to log      log = "one"        (empty)
//! fsync(log)               log = "one"        log = "one"
//! appends "two"            log = "onetwo"     log = "one"
//! loses power              log = "one"        (empty, until the next start adopts the directory)
//! ```
//!
//! FUSE is not an option, because users often may not open its device. Instead, a seccomp filter
//! reports each sync to a thread of the origin. Writes and renames are not reported, because a
//! signal can interrupt a reported system call, which would change the server's behaviour. The
//! image follows renames by keeping each inode open.
//!
//! A full disk is simulated with the filter, too. A small tmpfs would need a mount namespace, which
//! would hide the directory from the test, from `Ready::File` and from bundles. Failing the writes
//! needs no namespace, but the filter must then report every write. A filter cannot be added to a
//! running process from outside, so the test requests this in advance with the option `fillable`.
//!
//! | modules | subject |
//! |---|---|
//! | `device` | the handle, which passes system calls and requests to the controller |
//! | `controller`, `queue`, `faults`, `followers` | when a system call is answered, and how |
//! | `image`, `journal`, `outside` | what a sync makes durable |
//! | `names`, `finder`, `index`, `live_tree` | the durable names, and finding the real ones |
//! | `contents`, `mirror` | the durable bytes, and reading the real ones |
//! | `capture`, `recorder` | snapshots, for torn power losses and explorations |
//! | `restore` | the power loss |

mod capture;
mod contents;
mod controller;
mod device;
mod faults;
mod finder;
mod followers;
mod image;
mod index;
mod journal;
mod live_tree;
mod mirror;
mod names;
mod outside;
mod queue;
mod recorder;
mod restore;

pub use device::Device;
