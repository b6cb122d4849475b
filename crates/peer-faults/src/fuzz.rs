//! The fuzz targets for the decoders of faults. They follow the rules of the module `fuzz` of
//! `peer-runtime`.

mod files;
pub mod packets;
#[cfg(test)]
#[path = "../../../fuzz/bounded.rs"]
mod tests;
pub mod vdso;

pub use files::{crash_states, histories, schedules};
pub use packets::packets;
pub use vdso::vdso;

/// A fuzz target. It returns whether the decoder accepted anything.
pub type FuzzTarget = fn(&[u8]) -> bool;

/// The fuzz targets, by the names of their binaries.
pub const TARGETS: &[(&str, FuzzTarget)] = &[
    ("crash_states", crash_states),
    ("histories", histories),
    ("packets", packets),
    ("schedules", schedules),
    ("vdso", vdso),
];

#[cfg(test)]
mod seeds {
    /// Returns the seed inputs for the named fuzz target.
    pub(super) fn of(target: &str) -> Vec<Vec<u8>> {
        match target {
            "histories" => super::files::saved_histories(),
            "crash_states" => vec![crate::exploration::saved::pinned()],
            "schedules" => {
                use crate::nemesis::file::{
                    PINNED, PINNED_3, PINNED_4, PINNED_5, PINNED_6, PINNED_7,
                };
                vec![
                    PINNED.into(),
                    PINNED_3.into(),
                    PINNED_4.into(),
                    PINNED_5.into(),
                    PINNED_6.into(),
                    PINNED_7.into(),
                ]
            }
            "packets" => super::packets::seeds(),
            "vdso" => vec![super::vdso::seed()],
            other => panic!("no seeds for `{other}`"),
        }
    }
}
