//! The verdict after a crash or another incident, and warnings.
