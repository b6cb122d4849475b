//! The requests of the members to each other: one connection and one line of JSON each way for
//! each.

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
const REQUEST: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<TypeConfig>),
    Copy(u64, Data),
}

/// The keys and values of a member.
pub(crate) type Data = HashMap<String, String>;
/// Copies of the data of members, by their ids.
pub(crate) type Copies = Arc<Mutex<BTreeMap<u64, Data>>>;

/// The addresses of all members, by their ids.
#[derive(Clone)]
pub(crate) struct Network(pub(crate) Arc<[SocketAddr]>);

pub(crate) struct Client {
    target: u64,
    address: SocketAddr,
}

impl Network {
    fn client(&self, target: u64) -> Client {
        let index = usize::try_from(target).unwrap_or(usize::MAX);
        Client {
            target,
            address: self.0[index],
        }
    }

    /// Sends the data of member `from` to another member, which stores it.
    pub(crate) async fn send_copy(&self, target: u64, from: u64, data: &Data) -> io::Result<()> {
        self.client(target)
            .exchange(&Request::Copy(from, data.clone()))
            .await
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, (): &()) -> Client {
        self.client(target)
    }
}

type Answer<T, E = RaftError<u64>> = Result<T, RPCError<u64, (), E>>;

impl RaftNetwork<TypeConfig> for Client {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Answer<AppendEntriesResponse<u64>> {
        self.send(Request::Append(request)).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Answer<VoteResponse<u64>> {
        self.send(Request::Vote(request)).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Answer<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        self.send(Request::Snapshot(request)).await
    }
}

impl Client {
    async fn send<T, E>(&self, request: Request) -> Answer<T, E>
    where
        T: DeserializeOwned,
        E: DeserializeOwned + std::error::Error,
    {
        let answer: Result<T, E> =
            match tokio::time::timeout(REQUEST, self.exchange(&request)).await {
                Ok(Ok(answer)) => answer,
                // `openraft` waits before it asks an unreachable member again.
                Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    return Err(Unreachable::new(&error).into());
                }
                Ok(Err(error)) => return Err(NetworkError::new(&error).into()),
                Err(_) => {
                    return Err(
                        NetworkError::new(&AnyError::error("the member does not answer")).into(),
                    );
                }
            };
        answer.map_err(|error| RemoteError::new(self.target, error).into())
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
        // The other member tries a failed request again.
        tokio::spawn(answer(stream, raft.clone(), Arc::clone(&copies)));
    }
}

async fn answer(mut stream: TcpStream, raft: Raft<TypeConfig>, copies: Copies) -> io::Result<()> {
    match read_line(&mut stream).await? {
        Request::Append(request) => {
            write_line(&mut stream, &raft.append_entries(request).await).await
        }
        Request::Vote(request) => write_line(&mut stream, &raft.vote(request).await).await,
        Request::Copy(from, data) => {
            copies.lock().await.insert(from, data);
            write_line(&mut stream, &()).await
        }
        Request::Snapshot(request) => {
            write_line(&mut stream, &raft.install_snapshot(request).await).await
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
