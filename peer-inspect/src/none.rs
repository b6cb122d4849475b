//! Stubs for builds without the `stacks` feature. They report nothing.

use std::time::Instant;

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::node_id::NodeId;

use super::hang::Hang;
use super::view::{Functions, NodeStacks};
use crate::os::crash_notice::CrashNotice;
use crate::os::stack_copy::ProcessCopy;

#[derive(Clone, Default)]
pub struct Stacks;

impl Stacks {
    pub fn of(_: Vec<(NodeId, Option<u32>)>, _: impl Fn(&str) -> Option<ProcessCopy>) -> Self {
        Self
    }

    pub fn nodes(&self) -> Vec<NodeStacks> {
        Vec::new()
    }

    pub fn root(&self, _: &str) -> Option<&'static str> {
        None
    }

    pub fn is_empty(&self) -> bool {
        true
    }

    pub fn inspect(&self, _: Instant, _: bool, _: &Functions) {}

    pub fn hang(&self) -> Hang {
        Hang::default()
    }

    pub fn connections(&self) -> &[super::view::Connection] {
        &[]
    }

    pub fn running(&self, _: &Functions) -> Vec<(String, String, String)> {
        Vec::new()
    }

    pub fn text(&self) -> String {
        String::new()
    }
}

pub fn of_crash(_: u32, _: CrashNotice) -> Option<()> {
    None
}

pub fn describe((): &()) -> CrashReport {
    CrashReport::default()
}

#[derive(Clone, Copy, Debug)]
pub struct OwnThread;

impl OwnThread {
    pub fn current() -> Self {
        Self
    }

    pub fn path(self) -> Option<String> {
        None
    }
}

pub struct Watch;

impl Watch {
    pub fn start(_: impl Fn() -> Vec<u32>) -> Self {
        Self
    }
}

pub fn place_of_main(_: u32) -> Option<String> {
    None
}
