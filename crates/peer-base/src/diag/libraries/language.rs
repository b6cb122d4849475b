//! The symbols by which a call stack shows what Rust code is doing.

/// A value is being dropped. The names are those of the compiler's drop glue, and of `Drop::drop`
/// in both mangling schemes. The legacy scheme writes `impl Drop for T` if that block is in another
/// module than `T`.
pub const DROP_SYMBOLS: &[&str] = &[
    "3ptr13drop_in_place",
    "drop_in_place$LT$",
    "3ptr9drop_glue",
    "drop_glue$LT$",
    "..Drop$GT$4drop",
    "..Drop$u20$for$u20$",
    "3ops4drop4Drop4drop",
];

/// A static is being initialized: by `Once`, `OnceLock`, `LazyLock` or `lazy_static`, or by the
/// `OnceCell` of once_cell or tokio.
pub const STATIC_INIT_SYMBOLS: &[&str] = &["4sync4once", "9once_cell"];

/// Parts of the messages with which `thread::scope` and an unwrapped `join` pass on the panic of
/// another thread.
pub const PROPAGATED_PANIC_MESSAGES: &[&str] = &["a scoped thread panicked", "Any { .. }"];
