//! A client for NATS.

use std::io;

use crate::lines::Lines;

pub struct Nats(Lines);

impl Nats {
    pub async fn connect(port: u16) -> io::Result<Self> {
        let mut nats = Self(Lines::connect(port).await?);
        nats.send("CONNECT {\"verbose\":false}").await?;
        Ok(nats)
    }

    pub async fn subscribe(&mut self, subject: &str) -> io::Result<()> {
        self.0.write(&format!("SUB {subject} 1\r\n")).await
    }

    pub async fn publish(&mut self, subject: &str, text: &str) -> io::Result<()> {
        self.send(&format!("PUB {subject} {}\r\n{text}", text.len()))
            .await
    }

    /// The payload of the next message.
    pub async fn receive(&mut self) -> io::Result<String> {
        self.skip_to("MSG ").await?;
        self.0.read().await
    }

    /// Sends a command, and waits until the server has processed it.
    async fn send(&mut self, command: &str) -> io::Result<()> {
        self.0.write(&format!("{command}\r\nPING\r\n")).await?;
        self.skip_to("PONG").await
    }

    async fn skip_to(&mut self, start: &str) -> io::Result<()> {
        loop {
            match self.0.read().await? {
                line if line.starts_with(start) => return Ok(()),
                line if line.starts_with("-ERR") => return Err(io::Error::other(line)),
                line if line == "PING" => self.0.write("PONG\r\n").await?,
                _ => {}
            }
        }
    }
}
