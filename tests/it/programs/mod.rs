//! Peers that are not nodes.
