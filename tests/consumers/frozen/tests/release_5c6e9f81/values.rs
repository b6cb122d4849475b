//! Values that some formats of serde change or refuse. Between nodes of one executable, they arrive unchanged.

use std::collections::{BTreeMap, HashMap};

use peer::prelude::*;
use serde::{Deserialize, Serialize};

use crate::support::LONG;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Key {
    shard: u8,
    name: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Update {
    owner: Option<Option<String>>,
    marker: Option<()>,
    id: u128,
    score: f64,
}

/// Defines a test that sends each value to a node and back. It compares `Debug` texts, because NaN does not equal itself.
macro_rules! round_trip {
    ($name:ident, $type:ty, $values:expr) => {
        mod $name {
            use super::*;

            #[remote]
            fn describe(value: $type) -> String {
                format!("{value:?}")
            }

            #[remote]
            fn echo(value: $type) -> $type {
                value
            }

            #[peer_test(nodes = 1, strict)]
            async fn arrive_unchanged(nodes: Nodes) -> peer::Result {
                let values: Vec<$type> = Vec::from($values);
                for value in values {
                    let expected = format!("{value:?}");

                    let arrived = nodes[0].call(describe, (value.clone(),)).timeout(LONG).await?;
                    assert_eq!(arrived, expected);

                    let returned = nodes[0].call(echo, (value.clone(),)).timeout(LONG).await?;
                    assert_eq!(format!("{returned:?}"), expected);

                    let returned = nodes.call_all_within(LONG, echo, (value,)).await?;
                    assert_eq!(format!("{:?}", returned[0]), expected);
                }
                Ok(())
            }
        }
    };
}

fn key(shard: u8) -> Key {
    Key { shard, name: "orders".to_owned() }
}

round_trip!(nested_options, Option<Option<u8>>, [None, Some(None), Some(Some(0))]);
round_trip!(optional_units, Option<()>, [None, Some(())]);
round_trip!(wide_numbers, u128, [0, 1 << 64, u128::MAX]);
round_trip!(wide_signed_numbers, i128, [i128::MIN, -1, i128::MAX]);
round_trip!(doubles, f64, [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.0]);
round_trip!(floats, f32, [f32::NAN, 0.1]);
round_trip!(sorted_maps, BTreeMap<Key, u8>, [BTreeMap::new(), BTreeMap::from([(key(1), 1), (key(2), 2)])]);
round_trip!(hash_maps, HashMap<Key, u8>, [HashMap::from([(key(1), 1)])]);
round_trip!(fields, Update, [Update { owner: Some(None), marker: Some(()), id: u128::MAX, score: f64::NAN }]);
