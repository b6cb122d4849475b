//! The types and fields of h2, hyper's implementation of HTTP/2, that reports rely on.

use super::recognition::{EvidenceLoss, TypeContainment, contains};

pub const CRATE: &str = "h2";

/// The future that contains the socket of a connection.
pub const CONNECTION_FUTURE: &str = "h2::proto::connection::Connection";
/// The state that all streams of a connection share.
pub const MULTIPLEXER: &str = "h2::proto::streams::streams::Inner";
/// The connection's pointer to its [`MULTIPLEXER`].
pub const STREAMS: &str = "h2::proto::streams::streams::Streams";
/// A handle to one stream. It also points to the [`MULTIPLEXER`].
pub const STREAM: &str = "h2::proto::streams::streams::OpaqueStreamRef";
/// The path of fields from a [`STREAM`] to its id.
pub const STREAM_ID: &[&str] = &["key", "stream_id"];

pub(super) const SEND_RESPONSE: &str = "h2::server::SendResponse";
const CONNECTIONS: &[&str] = &["h2::server::Connection", "h2::client::Connection"];

pub const CONTAINMENTS: &[TypeContainment] = &[
    contains(CONNECTIONS, CONNECTION_FUTURE, EvidenceLoss::Requests),
    contains(CONNECTIONS, STREAMS, EvidenceLoss::Requests),
    contains(
        &[SEND_RESPONSE, "h2::client::ResponseFuture"],
        STREAM,
        EvidenceLoss::Requests,
    ),
];
