//! Random faults, schedules and campaigns.

mod clocks;
mod disks;
