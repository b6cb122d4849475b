//! Without the feature `stacks`, no process is traced.

use crate::diag::reason::Reason;
use crate::os::crash_notice::CrashReport;
use crate::process::client::request::SpawnRequest;

#[derive(Debug)]
pub(crate) enum CrashWatch {}

impl CrashWatch {
    pub(crate) fn suits(_: &SpawnRequest, _: bool) -> bool {
        false
    }

    pub(crate) fn begin(_: u32) -> Option<Self> {
        None
    }

    pub(crate) fn is_stopped(&self) -> bool {
        match *self {}
    }

    pub(crate) fn is_crashing(&self) -> bool {
        match *self {}
    }

    pub(crate) fn handled_signal(&self) -> Option<i32> {
        match *self {}
    }

    pub(crate) async fn report(&self, _: &Reason) -> Option<CrashReport> {
        match *self {}
    }
}
