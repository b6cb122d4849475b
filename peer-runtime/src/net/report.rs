//! What a network adds to the result of a test.

use crate::diag::caveat::Doubt;

#[derive(Debug, Default)]
pub(crate) struct NetworkReport {
    /// What makes even a pass doubtful.
    pub(crate) doubts: Vec<Doubt>,
    /// After a failure: the seed, and the frames of each pair.
    pub(crate) traffic: Option<String>,
    /// After a failure: names and contents of files for the bundle.
    pub(crate) files: Vec<(&'static str, Vec<u8>)>,
}
