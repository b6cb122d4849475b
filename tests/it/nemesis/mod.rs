//! Random faults, schedules and campaigns.
