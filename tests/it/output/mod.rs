//! What peers print and read.
