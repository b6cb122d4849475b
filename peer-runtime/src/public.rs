//! The modules that `peer` exports under a name which this crate uses otherwise.

/// Erlang support: represent Erlang terms, start Erlang nodes as peers, and join this process to an Erlang cluster.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{Atom, Term};
/// let reply: Result<u8, Atom> = Term::new(&(Atom::new("error"), Atom::new("enoent")))?.get()?;
/// assert_eq!(reply, Err(Atom::new("enoent")));
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
///
/// | to | use |
/// |---|---|
/// | start an Erlang or Elixir node | [`Erlang`](crate::public::erlang::Erlang) |
/// | make the test a node of a cluster | [`node()`](crate::public::erlang::node()) |
/// | receive messages, link, monitor, or answer `gen_server:call` | [`Process`](crate::public::erlang::Process) |
/// | let Erlang call a Rust function, or start a Rust node from Common Test | `#[remote(erlang = "module")]`; the module [`peer_node::erlang`] has the rules |
///
/// # Distribution as the control connection
///
/// With `Connection::Distribution`, an Erlang or Rust node joins a cluster that all tests of the process share. The
/// node ends when its connection to the test ends. The nodes can call each other:
///
/// ```no_run
/// use peer::erlang::Erlang;
/// use peer::prelude::*;
///
/// #[remote(erlang = "ledger")]
/// fn balance() -> u32 {
///     42
/// }
///
/// #[peer_test]
/// async fn erlang_calls_a_rust_node() -> peer::Result {
///     let ledger = ct_peer!({ connection: Connection::Distribution }).await?;
///     let shop = ct_peer!({ erlang: Erlang::new(), connection: Connection::Distribution }).await?;
///     let balance: u32 = shop.eval(format!("erpc:call('{}', ledger, balance, [])", ledger.node())).await?;
///     assert_eq!(balance, 42);
///     Ok(())
/// }
/// # fn main() {}
/// ```
///
/// - As an argument, the name of a node is an atom: `Atom::new(ledger.node())`.
/// - A Rust node with another connection is in no cluster, so `erpc` fails with `noconnection`.
/// - In a Rust node, [`own_node`](crate::public::erlang::own_node) reaches the other nodes. Your own server needs the feature
///   `erlang` of `peer-node` for this connection.
/// - A node that a signal kills can lose its last messages, but not its output.
/// - An Erlang node that is disconnected on request, or that finds its origin silent, exits with status 0.
/// - If the peer also has `.cluster(&node)`, a pause as long as the `ticktime` of that node ends the peer with
///   `Reason::Silent`.
#[cfg(feature = "erlang")]
pub mod erlang {
    pub use peer_node::erlang::*;

    pub use crate::erlang::Eval;
    pub use crate::options::Erlang;
}
