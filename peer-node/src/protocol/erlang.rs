//! Control connections in Erlang's formats: the frames of OTP's `peer`, and tunnels through distribution.

pub mod packets;
pub mod tunnel;
pub mod wire;
