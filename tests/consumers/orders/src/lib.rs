//! What `api`, `worker` and their tests share.

pub mod config;
pub mod http;
pub mod postgres;
pub mod redis;
