//! Stubs for builds without the `stacks` feature. They report nothing.

use std::time::Instant;

use super::hang::Hang;
use super::view::{Functions, NodeStacks};
use crate::diag::crash_report::CrashReport;
use crate::diag::node_id::NodeId;
use crate::os::crash_notice::CrashNotice;
use crate::os::stack_copy::ProcessCopy;

#[derive(Clone, Default)]
pub(crate) struct Stacks;

impl Stacks {
    pub(crate) fn of(_: Vec<(NodeId, Option<u32>)>, _: impl Fn(&str) -> Option<ProcessCopy>) -> Self {
        Self
    }

    pub(crate) fn nodes(&self) -> Vec<NodeStacks> {
        Vec::new()
    }

    pub(crate) fn root(&self, _: &str) -> Option<&'static str> {
        None
    }

    pub(crate) fn is_empty(&self) -> bool {
        true
    }

    pub(crate) fn inspect(&self, _: Instant, _: bool, _: &Functions) {}

    pub(crate) fn hang(&self) -> Hang {
        Hang::default()
    }

    #[cfg(feature = "harness")]
    pub(crate) fn connections(&self) -> &[super::view::Connection] {
        &[]
    }

    pub(crate) fn running(&self, _: &Functions) -> Vec<(String, String, String)> {
        Vec::new()
    }

    #[cfg(feature = "harness")]
    pub(crate) fn text(&self) -> String {
        String::new()
    }
}

pub(crate) fn of_crash(_: u32, _: CrashNotice) -> Option<()> {
    None
}

pub(crate) fn describe((): &()) -> CrashReport {
    CrashReport::default()
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnThread;

impl OwnThread {
    pub(crate) fn current() -> Self {
        Self
    }

    pub(crate) fn path(self) -> Option<String> {
        None
    }
}

pub(crate) struct Watch;

impl Watch {
    pub(crate) fn start(_: impl Fn() -> Vec<u32>) -> Self {
        Self
    }
}

pub(crate) fn place_of_main(_: u32) -> Option<String> {
    None
}
