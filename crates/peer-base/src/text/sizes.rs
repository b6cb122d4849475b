//! Formats and parses amounts of bytes.

/// The units, each 1,024 times as large as the one before.
const UNITS: [&str; 5] = ["bytes", "KiB", "MiB", "GiB", "TiB"];
const UNIT_FACTOR: f64 = 1024.0;

/// Formats an amount with at most one decimal: `512 bytes`, `1.5 MiB`, `4 GiB`.
pub fn format_bytes(bytes: u64) -> String {
    let mut amount = bytes as f64;
    let mut unit = 0;
    while amount >= UNIT_FACTOR && unit + 1 < UNITS.len() {
        amount /= UNIT_FACTOR;
        unit += 1;
    }
    format!("{} {}", (amount * 10.0).round() / 10.0, UNITS[unit])
}

/// Parses an amount such as `8G`, `1.5 GiB` or `500mb`. It must have a unit, and `GB` means `GiB`.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic())?);
    let power = match unit
        .strip_suffix("ib")
        .or(unit.strip_suffix(['b', 'i']))
        .unwrap_or(unit)
    {
        "k" => 1,
        "m" => 2,
        "g" => 3,
        "t" => 4,
        _ => return None,
    };

    let amount: f64 = number.trim().parse().ok()?;
    (amount > 0.0).then(|| (amount * UNIT_FACTOR.powi(power)) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_has_the_largest_unit_that_fits() {
        let texts = [0, 1023, 3 << 19, 4 << 30, u64::MAX].map(format_bytes);
        let expected = ["0 bytes", "1023 bytes", "1.5 MiB", "4 GiB", "16777216 TiB"];
        assert_eq!(texts, expected);
    }

    #[test]
    fn an_amount_is_read_as_people_write_it() {
        for text in ["2G", "2g", "2 GB", "2GiB", "2Gi", " 2048M ", "2.0gib"] {
            assert_eq!(parse_bytes(text), Some(2 << 30), "{text}");
        }
        for text in ["", "8", "G", "-1G", "0G", "8 pages", "8b", "1e3G", "é8G"] {
            assert_eq!(parse_bytes(text), None, "{text}");
        }
    }
}
