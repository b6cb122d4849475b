//! The network's contribution to a test report.

use crate::diag::caveat::Doubt;

#[derive(Debug, Default)]
pub(crate) struct NetworkReport {
    /// Warnings that cast doubt on the result, even if the test passed.
    pub(crate) doubts: Vec<Doubt>,
    /// The network's seed and the frame counts for each pair of hosts. Set only if the test failed.
    pub(crate) traffic: Option<String>,
    /// The names and contents of files to add to the bundle. Empty unless the test failed.
    pub(crate) files: Vec<(&'static str, Vec<u8>)>,
}
