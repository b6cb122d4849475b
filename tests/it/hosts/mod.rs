//! Nodes behind ssh, in containers and in batch jobs.
