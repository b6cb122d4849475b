//! Draws, varies and shrinks schedules.

pub(crate) mod combination;
pub(crate) mod defaults;
pub(crate) mod guide;
pub(crate) mod menu;
pub(crate) mod shrink;
pub(crate) mod sightings;
pub(crate) mod variation;
