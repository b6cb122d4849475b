//! Calls, objects, messages and barriers.
