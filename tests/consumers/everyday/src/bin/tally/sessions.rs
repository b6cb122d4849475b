//! The table of open connections.

use std::collections::HashMap;
use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::config::bug;

#[derive(Default)]
pub struct Sessions {
    next: AtomicU64,
    sockets: Mutex<HashMap<u64, std::net::TcpStream>>,
}

impl Sessions {
    pub fn add(&self, stream: &tokio::net::TcpStream) -> io::Result<u64> {
        let socket = stream.as_fd().try_clone_to_owned()?;
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        self.sockets.lock().unwrap().insert(id, socket.into());
        Ok(id)
    }

    pub fn remove(&self, id: u64) {
        let mut sockets = self.sockets.lock().unwrap();
        if bug("leak") {
            drop(sockets[&id].shutdown(Shutdown::Both)); // planted: leak
        } else {
            sockets.remove(&id);
        }
    }
}
