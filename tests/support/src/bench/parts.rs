//! Selects the parts of a bench to run.

/// Returns the parts that `PEER_BENCH` names, separated by commas, in the order of `all`; all of
/// them if it names none.
pub fn chosen(all: &[&'static str]) -> Result<Vec<&'static str>, Box<dyn std::error::Error>> {
    let variable = std::env::var("PEER_BENCH").unwrap_or_default();
    let named: Vec<&str> = variable
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect();
    if let Some(unknown) = named.iter().find(|part| !all.contains(part)) {
        let known = all.join(", ");
        return Err(format!("PEER_BENCH: no part `{unknown}`; there are {known}").into());
    }

    let mut parts = all.to_vec();
    if !named.is_empty() {
        parts.retain(|part| named.contains(part));
    }
    Ok(parts)
}
