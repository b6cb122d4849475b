// `main.rs` includes this file in a group.
