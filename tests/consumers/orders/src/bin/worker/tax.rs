//! Tax rates, which are cached for each country.

use std::collections::HashMap;
use std::sync::{LazyLock, RwLock};

use orders::config::bug;

static RATES: LazyLock<RwLock<HashMap<String, i32>>> =
    LazyLock::new(|| RwLock::new([("DE".into(), 19)].into()));

pub fn gross(cents: i32, country: &str) -> i32 {
    cents + cents * percent(country) / 100
}

fn percent(country: &str) -> i32 {
    let rates = RATES.read().unwrap();
    if let Some(rate) = rates.get(country) {
        return *rate;
    }
    if !bug(13) {
        drop(rates);
    }
    let rate = if country == "DK" { 25 } else { 20 };
    RATES.write().unwrap().insert(country.into(), rate);
    rate
}
