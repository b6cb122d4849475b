//! The stand-in for platforms without simulated disks.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::disk::crash::Recording;
use crate::disk::event::Observer;
use crate::disk::loss::PowerLoss;
use crate::disk::sync_fault::SyncFault;

pub(crate) fn prepare_interception(_: &[u8]) -> io::Result<Box<dyn Fn() -> io::Result<()>>> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) struct ListenerInbox {
    pub(crate) request: Vec<u8>,
}

#[derive(Clone)]
pub(crate) enum Device {}

impl Device {
    pub(crate) fn new(_: &Path, _: bool, _: bool, _: Observer) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) async fn before_spawn(&self) -> io::Result<ListenerInbox> {
        match *self {}
    }

    pub(crate) fn after_spawn(&self, _: ListenerInbox) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn before_stop(&self, _is_final: bool) {}

    pub(crate) async fn after_end(&self) {}

    pub(crate) fn stall_flag(&self) -> Arc<AtomicBool> {
        match *self {}
    }

    pub(crate) fn cut_power(&self) {}

    pub(crate) fn cancel_recording(&self) {}

    pub(crate) async fn record(&self, _log: std::fs::File) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn finish_recording(&self) -> io::Result<Recording> {
        match *self {}
    }

    pub(crate) async fn excuse_move(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn tear(&self, _seed: u64) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn step(&self) -> Option<PathBuf> {
        match *self {}
    }

    pub(crate) async fn lose_power(&self, _tear: Option<u64>) -> io::Result<PowerLoss> {
        match *self {}
    }

    pub(crate) async fn inject(&self, _: SyncFault) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn fill(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn heal(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn heal_io(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn sync(&self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) async fn held(&self) -> Option<PathBuf> {
        match *self {}
    }
}
