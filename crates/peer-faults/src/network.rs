//! The public interface of a scope's network.

mod endpoints;
mod fault;
mod link;
mod net;

pub use endpoints::Endpoints;
pub use fault::NetFault;
pub use link::Link;
pub use net::Net;
