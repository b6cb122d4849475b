//! Control connections that use Erlang's formats: the protocol of OTP's `peer` module, and tunnels
//! through Erlang distribution.

pub mod term_socket;
pub mod tunnel;
pub mod wire;
