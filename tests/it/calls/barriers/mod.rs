//! Barriers: who takes part, what breaks a barrier, and what the errors say.

mod broken;
mod ends;
mod participants;
mod parties;
mod passing;
mod refused;
mod timeouts;
