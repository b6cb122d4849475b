//! Running code in nodes and coordinating it: calls, casts, objects, messages, barriers and waits.

mod backtraces;
mod barriers;
mod basics;
mod begin;
mod closures;
mod concurrent;
mod each;
mod error_libraries;
mod eventually;
mod everywhere;
mod find_peer;
mod large;
mod lost_locations;
mod mailboxes;
mod nested_peers;
mod never_ran;
mod object_ends;
mod objects;
mod panics;
mod refused;
mod returned_errors;
mod several_nodes;
mod unavailable_nodes;
mod values;
