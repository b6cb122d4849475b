//! The shared state of a member, and its connections.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tracing::{error, warn};

use crate::audit::Audit;
use crate::config::Config;
use crate::sessions::Sessions;
use crate::store::Store;
use crate::{commands, follower};

pub struct Server {
    pub config: Config,
    pub store: RwLock<Store>,
    /// In the leader: the last index that each member has stored.
    pub stored: watch::Sender<Vec<u64>>,
    /// In the leader: the index and the result of each increment that had a request id.
    pub increments: Mutex<HashMap<String, (u64, u64)>>,
    pub sessions: Sessions,
    pub audit: Audit,
}

impl Server {
    pub fn open(config: Config) -> io::Result<Self> {
        let store = Store::open()?;
        let mut stored = vec![0; config.ports.len()];
        stored[config.id] = store.index;
        Ok(Self {
            config,
            store: RwLock::new(store),
            stored: watch::Sender::new(stored),
            increments: Mutex::default(),
            sessions: Sessions::default(),
            audit: Audit::start(),
        })
    }

    pub async fn serve(self: Arc<Self>, listener: TcpListener) -> ! {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(self.clone().session(stream))),
                Err(error) => {
                    error!(%error, "accept failed");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    async fn session(self: Arc<Self>, stream: TcpStream) {
        let id = match self.sessions.add(&stream) {
            Ok(id) => id,
            Err(error) => return error!(%error, "cannot register the session"),
        };
        if let Err(error) = self.converse(BufReader::new(stream)).await {
            warn!(session = id, %error, "session ended abnormally");
        }
        self.sessions.remove(id);
    }

    async fn converse(self: &Arc<Self>, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        stream.get_ref().set_nodelay(true)?;
        while let Some(request) = read_line(&mut stream).await? {
            if request == "replicate" {
                follower::follow(self, stream).await;
                break;
            }
            let reply = commands::run(self, &request).await.unwrap_or_else(|error| {
                warn!(%error, "request failed");
                format!("error {error}")
            });
            stream.write_all(format!("{reply}\n").as_bytes()).await?;
        }
        Ok(())
    }
}

/// The next line, or `None` at the end of the stream.
pub async fn read_line(stream: &mut BufReader<TcpStream>) -> io::Result<Option<String>> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    Ok(line.strip_suffix('\n').map(str::to_owned))
}
