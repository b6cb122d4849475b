//! Stands in for test networks, which need Linux.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

fn refused<T>() -> io::Result<T> {
    Err(io::Error::new(
        io::ErrorKind::Unsupported,
        "`network` needs Linux with the GNU C library",
    ))
}

pub(crate) fn redirect_process(
    _: fn() -> bool,
    _: fn(Ipv4Addr) -> Option<u32>,
    _: fn(Ipv4Addr, [i32; 3]) -> io::Result<OwnedFd>,
) -> io::Result<()> {
    refused()
}

pub fn redirect_thread() -> io::Result<()> {
    refused()
}

pub(crate) fn send_socket(_: &UnixStream, _: &OwnedFd) -> io::Result<()> {
    refused()
}

pub(crate) fn receive_socket(_: &UnixStream) -> io::Result<Option<OwnedFd>> {
    refused()
}

pub(crate) struct Fabric(std::convert::Infallible);

impl Fabric {
    pub(crate) fn new(_: &str, _: [u8; 6]) -> io::Result<Self> {
        refused()
    }

    pub(crate) fn add(&mut self, _: Ipv4Addr, _: &str) -> io::Result<()> {
        match self.0 {}
    }

    pub(crate) fn namespaces(&self, _: u8) -> Vec<String> {
        match self.0 {}
    }

    pub(crate) fn cable(&self, _: u8) -> BorrowedFd<'_> {
        match self.0 {}
    }

    pub(crate) fn any_cable(&self) -> BorrowedFd<'_> {
        match self.0 {}
    }

    pub(crate) fn senders(&self) -> io::Result<Vec<u8>> {
        match self.0 {}
    }

    pub(crate) fn take_overflow(&self, _: u8) -> u64 {
        match self.0 {}
    }

    pub(crate) fn set_small_frames(&self, _: u8, _: bool) -> io::Result<()> {
        match self.0 {}
    }

    pub(crate) fn socket(&self, _: u8, _: [i32; 3], _: u32) -> io::Result<OwnedFd> {
        match self.0 {}
    }

    pub(crate) fn connections(&self, _: u8) -> io::Result<Vec<(SocketAddrV4, SocketAddrV4)>> {
        match self.0 {}
    }
}
