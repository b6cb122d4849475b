//! The stand-in for platforms without seccomp.

use std::io;
use std::sync::Arc;

pub trait Service: Send + Sync {}

pub fn prepare_interception(_: &[u8]) -> io::Result<Box<dyn Fn() -> io::Result<()>>> {
    Err(io::ErrorKind::Unsupported.into())
}

#[derive(Debug)]
pub struct Interception {
    pub request: Vec<u8>,
}

impl Interception {
    pub fn open(_: Vec<Arc<dyn Service>>) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub async fn confirm(self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
