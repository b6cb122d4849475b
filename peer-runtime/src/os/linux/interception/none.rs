//! The stand-in for builds without simulated disks.

use std::io;

use crate::os::unix::Intercept;

pub(crate) enum Interception {}

impl Interception {
    pub(crate) fn prepare(_: &Intercept) -> io::Result<Self> {
        Err(rustix::io::Errno::NOSYS.into())
    }

    pub(crate) fn begin(&self) -> io::Result<()> {
        match *self {}
    }
}
