//! Erlang and Elixir nodes, and Rust nodes under Common Test.
