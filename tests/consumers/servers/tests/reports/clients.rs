//! Starts several instances of a server, and sends requests with the client that its users would
//! take.

use peer::prelude::*;
use servers::queue_client::QueueClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The time-out of a request that is to succeed, and of one that meets a bug. The heaps of three
/// nodes must be copied twice in that time, also on a busy machine.
pub const PATIENT: Duration = Duration::from_secs(30);
pub const IMPATIENT: Duration = Duration::from_secs(4);

#[derive(Clone, Copy)]
pub enum Server {
    Shop,
    Queue,
    Store,
}

impl Server {
    /// Starts three nodes. Returns the port of the second one, which has the bug.
    pub async fn start(self, bug: &str) -> peer::Result<u16> {
        let [_healthy, port] = self.start_both(bug).await?;
        Ok(port)
    }

    /// Like [`start`](Self::start), with the port of a healthy node first.
    pub async fn start_both(self, bug: &str) -> peer::Result<[u16; 2]> {
        // Three ports for clients, and then three on which the nodes reach each other.
        let ports = (0..6)
            .map(|_| peer::free_port())
            .collect::<Result<Vec<_>, _>>()?;
        for (id, &port) in ports[..3].iter().enumerate() {
            let env = [("BUG", if id == 1 { bug } else { "" })];
            let ready = Ready::Tcp(port);
            let args =
                [port, id as u16, ports[3], ports[4], ports[5]].map(|number| number.to_string());
            match self {
                Self::Shop => {
                    ct_peer!({
                        program: env!("CARGO_BIN_EXE_webshop"),
                        args: args,
                        env: env,
                        ready: ready,
                    })
                    .await?
                }
                Self::Queue => {
                    ct_peer!({
                        exec: env!("CARGO_BIN_EXE_queue"),
                        args: args,
                        env: env,
                    })
                    .await?
                }
                Self::Store => {
                    ct_peer!({
                        program: env!("CARGO_BIN_EXE_store"),
                        args: args,
                        env: env,
                        ready: ready,
                    })
                    .await?
                }
            };
        }
        if let Self::Store = self {
            self.form_cluster(&ports[..3]).await?;
        }
        Ok([ports[0], ports[1]])
    }

    /// Joins the nodes of the store, and waits until one of them accepts a write.
    async fn form_cluster(self, ports: &[u16]) -> peer::Result {
        self.request(ports[1], "form", PATIENT).await?;
        let write = async || {
            for port in ports {
                if self.request(*port, "write", PATIENT).await.is_ok() {
                    return Ok(());
                }
            }
            Err("no leader")
        };
        peer::eventually(PATIENT, write).await?;
        self.request(ports[0], "confirm", PATIENT).await
    }

    pub async fn request(self, port: u16, operation: &str, limit: Duration) -> peer::Result {
        match self {
            Self::Shop => {
                let config = ureq::Agent::config_builder()
                    .proxy(None)
                    .timeout_global(Some(limit))
                    .build();
                config
                    .new_agent()
                    .get(format!("http://127.0.0.1:{port}/{operation}"))
                    .call()?;
            }
            Self::Queue => {
                let endpoint = tonic::transport::Endpoint::new(format!("http://127.0.0.1:{port}"))?
                    .timeout(limit);
                QueueClient::new(endpoint.connect().await?)
                    .run(operation.to_owned())
                    .await?;
            }
            Self::Store => {
                let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
                server
                    .write_all(format!("{operation}\n").as_bytes())
                    .await?;
                timeout(limit, server.read_exact(&mut [0; 3])).await??;
            }
        }
        Ok(())
    }
}
