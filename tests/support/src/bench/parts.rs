//! Selects the parts of a bench to run.

/// Returns the parts that `PEER_BENCH` names, separated by commas, in the order of `all`; all of
/// them if it names none.
pub fn chosen(all: &[&'static str]) -> Result<Vec<&'static str>, Box<dyn std::error::Error>> {
    let chosen = std::env::var("PEER_BENCH").unwrap_or_default();
    let chosen: Vec<&str> = chosen
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect();
    if let Some(unknown) = chosen.iter().find(|part| !all.contains(part)) {
        return Err(format!(
            "PEER_BENCH: no part `{unknown}`; there are {}",
            all.join(", ")
        )
        .into());
    }
    Ok(all
        .iter()
        .copied()
        .filter(|part| chosen.is_empty() || chosen.contains(part))
        .collect())
}
