//! Redis as an ordinary program, without `peer::servers`, and a client for it.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};

use peer::prelude::*;

use crate::deadline::DEADLINE;
use crate::folder::Folder;
use crate::installed::installed;

/// Options for a server that acknowledges a write only after it is on the disk.
pub fn redis(folder: &Folder, port: u16) -> StartOptions {
    StartOptions::new()
        .name(ct_peer_name!())
        .program(installed("redis-server", "redis-server"))
        .args([
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
            "--port",
            &port.to_string(),
            "--bind",
            "127.0.0.1",
        ])
        .current_dir(folder.path(""))
        .ready(Ready::Line("Ready to accept"))
}

/// Starts a server, and returns when it has begun to report its crash. Redis handles the signal
/// with `SA_NODEFER`, and computes a long report.
pub async fn start_crashing(folder: &Folder) -> peer::Result<Peer> {
    let port = free_port()?;
    let options = redis(folder, port).arg("--enable-debug-command").arg("yes");
    let server = ct_peer!(options).await?;

    let mut client = Client::connect(port)?;
    client.send("DEBUG SEGFAULT")?;
    server
        .wait_for_line("BUG REPORT START")
        .timeout(DEADLINE)
        .await?;
    Ok(server)
}

/// A connection that sends one command at a time.
pub struct Client(BufReader<TcpStream>);

impl Client {
    pub fn connect(port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    pub fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.0.get_ref().set_read_timeout(Some(timeout))
    }

    /// Sends a command, and returns the first line of the reply.
    pub fn ask(&mut self, command: &str) -> io::Result<String> {
        self.send(command)?;
        self.read_line()
    }

    pub fn get(&mut self, key: &str) -> io::Result<Option<String>> {
        let length = self.ask(&format!("GET {key}"))?;
        if length == "$-1" {
            return Ok(None);
        }
        self.read_line().map(Some)
    }

    pub fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.0.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_owned())
    }

    fn send(&mut self, command: &str) -> io::Result<()> {
        let line = format!("{command}\r\n");
        self.0.get_mut().write_all(line.as_bytes())
    }
}
