//! Exports the macro to the root of the crate.

#[macro_export]
macro_rules! println {
    ($text:literal) => {
        $text.len()
    };
}
