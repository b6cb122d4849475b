//! A report that gives the source location of a crash.

use serde::{Deserialize, Deserializer, Serialize};

use crate::diag::location::Location;

/// Describes the source location at which a process crashed. For a peer on another host, the relay
/// sends this report as the last field of a message. In that position, a report without its last
/// fields can still be decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashReport {
    /// The location of the crash in the user's code, as text: `at src/kv.rs:7:5`.
    pub place: Option<String>,
    /// Additional details for the crash dump.
    pub details: String,
    /// Whether the crash is a stack overflow.
    pub is_overflow: bool,
    /// The source location that `place` mentions. An older relay does not send this field.
    #[serde(deserialize_with = "default_if_absent")]
    pub location: Option<Location>,
    /// The source locations of the stack in `details`. An older relay does not send this field.
    #[serde(deserialize_with = "default_if_absent")]
    pub frames: Vec<Location>,
}

impl CrashReport {
    /// The report for a crash whose stack was copied, but not symbolized in time.
    pub fn symbolization_timed_out() -> Self {
        let place = "at an unknown line (reading the debug information took too long)".to_owned();
        Self {
            place: Some(place),
            ..Self::default()
        }
    }
}

/// Returns the default if the message ends before this field. Postcard has no field names, so a
/// missing field shows only as an error, and `#[serde(default)]` would not apply.
#[expect(clippy::unnecessary_wraps, reason = "serde requires this signature")]
fn default_if_absent<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(T::deserialize(deserializer).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    type WithoutLocation = (Option<String>, String, bool);

    #[test]
    fn a_report_is_understood_with_and_without_its_location() {
        let older: WithoutLocation = (
            Some("at src/kv.rs:7:5".to_owned()),
            "frames".to_owned(),
            true,
        );
        let (place, details, is_overflow) = older.clone();
        let location = Location::parse("src/kv.rs:7:5");
        let report = CrashReport {
            place,
            details,
            is_overflow,
            frames: location.iter().cloned().collect(),
            location,
        };

        let bytes = postcard::to_vec(&report).unwrap();
        assert_eq!(postcard::from_bytes::<CrashReport>(&bytes).unwrap(), report);
        assert_eq!(
            postcard::from_bytes::<WithoutLocation>(&bytes).unwrap(),
            older
        );

        let report = CrashReport {
            frames: Vec::new(),
            ..report
        };
        let bytes = postcard::to_vec(&(&older, &report.location)).unwrap();
        assert_eq!(postcard::from_bytes::<CrashReport>(&bytes).unwrap(), report);

        let bytes = postcard::to_vec(&older).unwrap();
        assert_eq!(
            postcard::from_bytes::<CrashReport>(&bytes).unwrap(),
            CrashReport {
                location: None,
                ..report
            }
        );
    }
}
