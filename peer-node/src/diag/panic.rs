//! The panics of this process: message, location and backtrace.
//!
//! The panic hook records a panic on the thread that panics. However, the panic may be caught on another thread,
//! because an async task can move between threads during a remote call. So the whole process shares the records, and
//! looks them up by panic message.

mod aborting;
mod frames;
mod hook;
mod list;
mod payload;
mod remote;

pub use aborting::{ABORTING, IN_CLEANUP};
pub use frames::Frames;
pub(crate) use hook::finish_printing;
pub use hook::last;
pub use hook::{
    BACKTRACE_OF, PanicOutput, Record, after_printing, backtrace, have_happened, is_caught, record_panics,
    when_and_where,
};
pub use list::{LIST, Listed};
pub use payload::{Skip, message, quietly};
pub use remote::RemotePanic;
pub use remote::{REMOTE_BACKTRACE, RemoteBacktrace, caught, caught_at};
