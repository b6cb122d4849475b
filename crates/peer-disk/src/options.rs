//! The options of a disk, for all platforms.

/// The start options of a peer that concern its disk.
#[derive(Clone, Copy, Debug)]
pub struct DeviceOptions {
    /// The option `fillable`.
    pub is_fillable: bool,
    /// The option `incremental_syncs`.
    pub has_incremental_syncs: bool,
}
