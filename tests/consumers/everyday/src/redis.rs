//! A client for Redis.

use std::io;

use crate::lines::Lines;

pub struct Redis(Lines);

impl Redis {
    pub async fn connect(port: u16) -> io::Result<Self> {
        Lines::connect(port).await.map(Self)
    }

    pub async fn log_in(port: u16, password: &str) -> io::Result<Self> {
        let mut redis = Self::connect(port).await?;
        redis.run(&["AUTH", password]).await?;
        Ok(redis)
    }

    /// Runs a command, and returns the last value of its reply.
    pub async fn run(&mut self, words: &[&str]) -> io::Result<String> {
        let body: String = words
            .iter()
            .map(|word| format!("${}\r\n{word}\r\n", word.len()))
            .collect();
        self.0.write(&format!("*{}\r\n{body}", words.len())).await?;
        self.receive().await
    }

    /// The last value of the next reply or published message. A missing value is `nil`.
    pub async fn receive(&mut self) -> io::Result<String> {
        let (mut value, mut missing) = (String::new(), 1);
        while missing > 0 {
            let line = self.0.read().await?;
            missing -= 1;
            match line.split_at_checked(1) {
                Some(("*", count)) => {
                    missing += count.parse::<usize>().map_err(io::Error::other)?
                }
                Some(("$", "-1")) => value = "nil".to_owned(),
                Some(("$", length)) => {
                    value = self
                        .0
                        .read_payload(length.parse().map_err(io::Error::other)?)
                        .await?
                }
                Some(("+" | ":", text)) => value = text.to_owned(),
                _ => return Err(io::Error::other(line)),
            }
        }
        Ok(value)
    }
}
