//! Kills, pauses, signals, restarts and upgrades.
