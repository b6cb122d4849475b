//! A small Redis client.

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub struct Redis(BufReader<TcpStream>);

/// Returns the address and the database number of a URL.
pub fn split_url(url: &str) -> (&str, &str) {
    let rest = url.trim_start_matches("redis://");
    rest.split_once('/').unwrap_or((rest, "0"))
}

impl Redis {
    pub async fn connect(url: &str) -> Result<Self> {
        let (address, number) = split_url(url);
        let mut redis = Self(BufReader::new(TcpStream::connect(address).await?));
        redis.command(&["SELECT", number]).await?;
        Ok(redis)
    }

    pub async fn command(&mut self, words: &[&str]) -> Result<Option<String>> {
        let mut request = format!("*{}\r\n", words.len());
        for word in words {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        self.0.write_all(request.as_bytes()).await?;
        self.receive().await
    }

    /// Reads a reply. Of an array, it returns the last element.
    pub async fn receive(&mut self) -> Result<Option<String>> {
        let (mut left, mut last) = (1, None);
        while left > 0 {
            left -= 1;
            let mut line = String::new();
            self.0.read_line(&mut line).await?;
            match line
                .trim_end()
                .split_at_checked(1)
                .context("connection closed")?
            {
                ("-", error) => bail!("{error}"),
                ("*" | "$", "-1") => last = None,
                ("*", count) => left += count.parse::<usize>()?,
                ("$", length) => {
                    let mut bytes = vec![0; length.parse::<usize>()? + 2];
                    self.0.read_exact(&mut bytes).await?;
                    bytes.truncate(bytes.len() - 2);
                    last = Some(String::from_utf8(bytes)?);
                }
                (_, text) => last = Some(text.into()),
            }
        }
        Ok(last)
    }
}
