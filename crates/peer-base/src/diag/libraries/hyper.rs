//! The functions and types of hyper that reports rely on.

use super::h2;
use super::recognition::{EvidenceLoss, OuterTypes, TypeContainment, UnrecognisedItem, contains};

pub const CRATE: &str = "hyper";

/// An executable with a symbol in one of these modules speaks HTTP through hyper.
pub const CONNECTION_MODULES: [&str; 3] = ["5proto", "6server", "6client"];

/// Drives an HTTP/1 connection.
const DISPATCHER: &str = "hyper::proto::h1::dispatch::Dispatcher";
/// The part of a [`DISPATCHER`] that runs the handler of a request.
const HTTP1_SERVER: &str = "hyper::proto::h1::dispatch::Server";
/// Runs the handler of an HTTP/2 request.
const HTTP2_STREAM: &str = "hyper::proto::h2::server::H2Stream";
/// Passes the response to an HTTP/2 request on to the caller.
const SEND_WHEN: &str = "hyper::client::dispatch::SendWhen";

/// The futures that contain a socket or an HTTP/2 stream, and either a request handler or the
/// sender for a reply.
pub const TRANSPORT_FUTURES: [&str; 3] = [DISPATCHER, HTTP2_STREAM, SEND_WHEN];
/// The types whose inner futures are request handlers.
pub const HANDLER_CONTAINERS: [&str; 2] = [HTTP1_SERVER, HTTP2_STREAM];

const SERVER_CONNECTION: &str = "hyper::server::conn::http1::Connection";

pub const CONTAINMENTS: &[TypeContainment] = &[
    contains(
        &[SERVER_CONNECTION, "hyper::client::conn::http1::Connection"],
        DISPATCHER,
        EvidenceLoss::Requests,
    ),
    contains(&[SERVER_CONNECTION], HTTP1_SERVER, EvidenceLoss::Requests),
    contains(
        &["hyper::*::H2ClientFuture"],
        SEND_WHEN,
        EvidenceLoss::Requests,
    ),
    TypeContainment {
        outer: OuterTypes::WithField(h2::SEND_RESPONSE),
        inner: UnrecognisedItem {
            loss: EvidenceLoss::Requests,
            path: HTTP2_STREAM,
        },
    },
];
