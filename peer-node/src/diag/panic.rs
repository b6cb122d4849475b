//! The panics of this process: message, location and backtrace.
//!
//! The panic hook records a panic on the thread that panics. However, the panic may be caught on
//! another thread, because an async task can move between threads during a remote call. So the
//! whole process shares the records, and looks them up by panic message.

mod default_hook;
mod frames;
mod hook;
mod list;
mod payload;
mod remote;

pub use default_hook::{start_masking, wrap_default_hook};
pub use frames::Frames;
pub(crate) use hook::finish_printing;
pub use hook::{
    ABORTING, BACKTRACE_OF, IN_CLEANUP, PanicOutput, Record, after_printing, backtrace,
    have_happened, is_caught, last, record_panics, when_and_where,
};
pub use list::{LIST, Listed};
pub(crate) use payload::quietly;
pub use payload::{Skip, message};
pub use remote::{REMOTE_BACKTRACE, RemoteBacktrace, RemotePanic, caught, caught_at};
