//! The numbers that identify control messages, named as in the ERTS documentation.
//!
//! A `_TT` operation also has a trace token. A `PAYLOAD_` operation has its exit reason after the
//! control tuple, while its older counterpart has the reason as the last element of the tuple.

pub(super) const LINK: u64 = 1;
pub(super) const SEND: u64 = 2;
pub(super) const EXIT: u64 = 3;
pub(super) const REG_SEND: u64 = 6;
pub(super) const EXIT2: u64 = 8;
pub(super) const SEND_TT: u64 = 12;
pub(super) const EXIT_TT: u64 = 13;
pub(super) const REG_SEND_TT: u64 = 16;
pub(super) const EXIT2_TT: u64 = 18;
pub(super) const MONITOR_P: u64 = 19;
pub(super) const DEMONITOR_P: u64 = 20;
pub(super) const MONITOR_P_EXIT: u64 = 21;
pub(super) const SEND_SENDER: u64 = 22;
pub(super) const SEND_SENDER_TT: u64 = 23;
pub(super) const PAYLOAD_EXIT: u64 = 24;
pub(super) const PAYLOAD_EXIT_TT: u64 = 25;
pub(super) const PAYLOAD_EXIT2: u64 = 26;
pub(super) const PAYLOAD_EXIT2_TT: u64 = 27;
pub(super) const PAYLOAD_MONITOR_P_EXIT: u64 = 28;
pub(super) const SPAWN_REQUEST: u64 = 29;
pub(super) const SPAWN_REQUEST_TT: u64 = 30;
pub(super) const SPAWN_REPLY: u64 = 31;
pub(super) const SPAWN_REPLY_TT: u64 = 32;
pub(super) const ALIAS_SEND: u64 = 33;
pub(super) const UNLINK_ID: u64 = 35;
pub(super) const UNLINK_ID_ACK: u64 = 36;
