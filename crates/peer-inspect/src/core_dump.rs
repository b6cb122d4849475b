//! ELF core files: writes one for a crashing process, and reads one that the kernel has written.
//!
//! The kernel's core file depends on the machine: on `ulimit -c`, and on a `core_pattern` that only
//! root can change and that all containers share. A node or a traced server stands still at its
//! crash anyway, so [`CoreWriter`] writes the same format from outside.
//!
//! The crate `elfcore` cannot do that. It attaches by itself, which fails for a traced process. With
//! another source of data it cannot list the mapped files. And it writes memory that the process has
//! never touched, and logs to the `tracing` subscriber of the test.

mod binary;
mod contents;
mod dump;
mod settings;
#[cfg(stacks)]
mod writer;

pub use binary::Binary;
pub use contents::CoreContents;
#[cfg(stacks)]
pub(crate) use contents::Segment;
pub use dump::{CoreDump, CoreError, CrashingFrame};
pub use settings::CoreSettings;
#[cfg(stacks)]
pub(crate) use writer::{CoreWriter, CrashedThread};
