//! Without the feature `erlang`, there are no exceptions.

use std::fmt;

pub enum Class {}

#[derive(Clone, Debug, PartialEq)]
pub enum Exception {}

impl Exception {
    pub fn is_error(&self, _: &str) -> bool {
        match *self {}
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}
