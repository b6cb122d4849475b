//! Groups, hooks, order, rounds and slots, and what a run prints.

mod macros;
