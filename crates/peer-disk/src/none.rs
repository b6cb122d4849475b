//! The stand-in for platforms without simulated disks.

use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;

use crate::crash::Recording;
use crate::event::{Observer, SyncFollower};
use crate::options::DeviceOptions;

#[derive(Clone, Debug)]
pub struct Device(Infallible);

impl Device {
    pub fn new(_: &Path, _: DeviceOptions, _: Observer) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub async fn before_spawn(&self) -> io::Result<Arc<dyn peer_seccomp::Service>> {
        match self.0 {}
    }

    pub fn before_stop(&self) {}

    pub fn before_final_stop(&self) {}

    pub async fn after_end(&self) {}

    pub fn stall_flag(&self) -> Arc<AtomicBool> {
        match self.0 {}
    }

    pub fn cut_power(&self) {}

    pub fn follow_syncs(&self, _: SyncFollower) {}

    pub fn cancel_recording(&self) {}

    pub async fn begin_recording(&self, _log: std::fs::File) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn finish_recording(&self) -> io::Result<Recording> {
        match self.0 {}
    }

    pub async fn ignore_directory_rename(&self) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn set_tear_seed(&self, _seed: u64) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn complete_held_sync(&self) -> Option<PathBuf> {
        match self.0 {}
    }

    pub async fn lose_power(&self, _tear_seed: Option<u64>) -> io::Result<PowerLoss> {
        match self.0 {}
    }

    pub async fn inject(&self, _: SyncFault) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn fill(&self) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn heal(&self) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn heal_io(&self) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn sync(&self) -> io::Result<()> {
        match self.0 {}
    }

    pub async fn wait_for_held_sync(&self) -> Option<PathBuf> {
        match self.0 {}
    }
}
