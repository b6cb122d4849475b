//! Random faults, schedules and campaigns.

mod campaigns;
mod custom;
mod faults;
mod files;
mod lanes;
mod network;
mod network_sides;
mod recovery;
mod reports;
mod roles;
mod triggers;
