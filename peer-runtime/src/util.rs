//! Small tools that know nothing of peers: locks, threads, deadlines, text and settings.

pub(crate) mod bounded_log;
pub(crate) mod buffers;
pub(crate) mod cargo;
pub(crate) mod files;
pub(crate) mod io_thread;
pub(crate) mod lines;
pub(crate) mod mutex;
pub(crate) mod name;
pub(crate) mod sanitize;
pub(crate) mod setting;
pub(crate) mod threads;
pub(crate) mod timeouts;
pub(crate) mod truncate;
