//! Runs under nextest, and what CI systems read.
