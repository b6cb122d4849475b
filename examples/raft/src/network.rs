//! The requests that members send to each other. Each request opens a TCP connection, and sends one
//! line of JSON. Its reply is one line of JSON, too.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{AnyError, Raft};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

use crate::store::TypeConfig;

/// How long one request to another member may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<TypeConfig>),
    /// Asks the receiver to keep a copy of the data of the member with this id.
    Copy(u64, Data),
}

/// The keys and values of a member.
pub(crate) type Data = HashMap<String, String>;
/// Copies of the data of members, by their ids.
pub(crate) type Copies = Arc<Mutex<BTreeMap<u64, Data>>>;

/// The addresses of all members, by their ids.
#[derive(Clone)]
pub(crate) struct Network {
    addresses: Arc<[SocketAddr]>,
}

/// Sends requests to one other member.
pub(crate) struct MemberClient {
    target: u64,
    address: SocketAddr,
}

impl Network {
    pub(crate) fn new(addresses: &[SocketAddr]) -> Self {
        Self {
            addresses: addresses.into(),
        }
    }

    fn client(&self, target: u64) -> MemberClient {
        let index = usize::try_from(target).unwrap_or(usize::MAX);
        MemberClient {
            target,
            address: self.addresses[index],
        }
    }

    /// Sends the data of member `from` to another member, which stores it.
    pub(crate) async fn send_copy(&self, target: u64, from: u64, data: &Data) -> io::Result<()> {
        let request = Request::Copy(from, data.clone());
        self.client(target).exchange(&request).await
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = MemberClient;

    async fn new_client(&mut self, target: u64, (): &()) -> MemberClient {
        self.client(target)
    }
}

type RpcResult<T, E = RaftError<u64>> = Result<T, RPCError<u64, (), E>>;

impl RaftNetwork<TypeConfig> for MemberClient {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        self.send(Request::Append(request)).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> RpcResult<VoteResponse<u64>> {
        self.send(Request::Vote(request)).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        self.send(Request::Snapshot(request)).await
    }
}

impl MemberClient {
    /// Sends a request of the raft protocol, and translates each kind of failure for `openraft`.
    async fn send<T, E>(&self, request: Request) -> RpcResult<T, E>
    where
        T: DeserializeOwned,
        E: DeserializeOwned + std::error::Error,
    {
        let exchange = self.exchange::<Result<T, E>>(&request);
        match tokio::time::timeout(REQUEST_TIMEOUT, exchange).await {
            Ok(Ok(reply)) => reply.map_err(|error| RemoteError::new(self.target, error).into()),
            // `openraft` waits before it asks an unreachable member again.
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                Err(Unreachable::new(&error).into())
            }
            Ok(Err(error)) => Err(NetworkError::new(&error).into()),
            Err(_elapsed) => {
                let error = AnyError::error("the member does not answer");
                Err(NetworkError::new(&error).into())
            }
        }
    }

    async fn exchange<T: DeserializeOwned>(&self, request: &Request) -> io::Result<T> {
        let mut stream = TcpStream::connect(self.address).await?;
        write_line(&mut stream, request).await?;
        read_line(&mut stream).await
    }
}

/// Answers the requests of other members as long as the process runs.
pub(crate) async fn serve(listener: TcpListener, raft: Raft<TypeConfig>, copies: Copies) {
    while let Ok((stream, _)) = listener.accept().await {
        // The task's error is ignored, because the other member sends a failed request again.
        tokio::spawn(handle_connection(stream, raft.clone(), Arc::clone(&copies)));
    }
}

async fn handle_connection(
    mut stream: TcpStream,
    raft: Raft<TypeConfig>,
    copies: Copies,
) -> io::Result<()> {
    match read_line(&mut stream).await? {
        Request::Append(request) => {
            let reply = raft.append_entries(request).await;
            write_line(&mut stream, &reply).await
        }
        Request::Vote(request) => {
            let reply = raft.vote(request).await;
            write_line(&mut stream, &reply).await
        }
        Request::Copy(from, data) => {
            copies.lock().await.insert(from, data);
            write_line(&mut stream, &()).await
        }
        Request::Snapshot(request) => {
            let reply = raft.install_snapshot(request).await;
            write_line(&mut stream, &reply).await
        }
    }
}

pub(crate) async fn write_line(stream: &mut TcpStream, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    stream.write_all(&line).await
}

pub(crate) async fn read_line<T: DeserializeOwned>(stream: &mut TcpStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}
