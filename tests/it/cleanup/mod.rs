//! Nothing survives a test, and nothing else is killed or deleted.
