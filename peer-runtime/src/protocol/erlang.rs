//! Control connections in Erlang's formats: the frames of OTP's `peer`, and tunnels through distribution.

pub(crate) mod packets;
pub(crate) mod tunnel;
pub(crate) mod wire;
