//! The requests that members send to each other. Each request opens a TCP connection, and sends one
//! line of JSON. Its reply is one line of JSON, too.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use openraft::errors::{
    NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest,
    VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

use crate::request::{self, Reply};
use crate::store::{Raft, Snapshot, TypeConfig, Vote, no_snapshots};

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<TypeConfig>),
    /// Asks the receiver to keep a copy of the data of the member with this id.
    Copy(u64, Data),
    /// A client's request, which the sender passes on to the leader.
    Forwarded(request::Request),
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
            address: self.addresses[index],
        }
    }

    /// Sends the data of member `from` to another member, which stores it.
    pub(crate) async fn send_copy(&self, target: u64, from: u64, data: &Data) -> io::Result<()> {
        let request = Request::Copy(from, data.clone());
        self.client(target).exchange(&request).await
    }

    /// Passes a client's request on to another member, and returns its reply.
    pub(crate) async fn forward(
        &self,
        target: u64,
        request: request::Request,
    ) -> io::Result<Reply> {
        self.client(target)
            .exchange(&Request::Forwarded(request))
            .await
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = MemberClient;

    async fn new_client(&mut self, target: u64, (): &()) -> MemberClient {
        self.client(target)
    }
}

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

impl RaftNetworkV2<TypeConfig> for MemberClient {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        let reply: StreamAppendResult<TypeConfig> =
            self.send(Request::Append(request), option).await?;
        Ok(reply.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        self.send(Request::Vote(request), option).await
    }

    async fn full_snapshot(
        &mut self,
        _: Vote,
        _: Snapshot,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        Err(Unreachable::new(&no_snapshots()).into())
    }
}

impl MemberClient {
    /// Sends a request of the raft protocol, and translates each kind of failure for `openraft`,
    /// which waits before it asks an [`Unreachable`] member again.
    async fn send<T: DeserializeOwned>(&self, request: Request, option: RPCOption) -> RpcResult<T> {
        let exchange = self.exchange::<Result<T, RaftError<TypeConfig>>>(&request);
        // `openraft` chooses the time limit, but need not enforce it.
        match tokio::time::timeout(option.hard_ttl(), exchange).await {
            Ok(Ok(reply)) => reply.map_err(|error| Unreachable::new(&error).into()),
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                Err(Unreachable::new(&error).into())
            }
            Ok(Err(error)) => Err(NetworkError::new(&error).into()),
            Err(_elapsed) => Err(NetworkError::from_string("the member does not answer").into()),
        }
    }

    async fn exchange<T: DeserializeOwned>(&self, request: &Request) -> io::Result<T> {
        let mut stream = TcpStream::connect(self.address).await?;
        write_line(&mut stream, request).await?;
        read_line(&mut stream).await
    }
}

/// Answers the requests of clients.
pub(crate) trait Service: Clone + Send + Sync + 'static {
    fn reply_to(&self, request: request::Request) -> impl Future<Output = Reply> + Send;
}

/// Answers the requests of other members as long as the process runs.
pub(crate) async fn serve(
    listener: TcpListener,
    raft: Raft,
    copies: Copies,
    service: impl Service,
) {
    while let Ok((stream, _)) = listener.accept().await {
        let handler = handle_connection(stream, raft.clone(), Arc::clone(&copies), service.clone());
        // The task's error is ignored, because the other member notices that its request has failed.
        tokio::spawn(handler);
    }
}

async fn handle_connection(
    mut stream: TcpStream,
    raft: Raft,
    copies: Copies,
    service: impl Service,
) -> io::Result<()> {
    match read_line(&mut stream).await? {
        Request::Append(request) => {
            // Unlike `AppendResult`, `StreamAppendResult` can be serialized.
            let reply: Result<StreamAppendResult<TypeConfig>, RaftError<TypeConfig>> = raft
                .append_entries(request)
                .await
                .map(|result| result.map_err(Into::into));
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
        Request::Forwarded(request) => {
            let reply = service.reply_to(request).await;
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
