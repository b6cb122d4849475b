//! What the report of each case should say. The cases were model-labelled before any report was
//! read.

pub struct Bug {
    pub test: &'static str,
    /// The programs that are at fault or show the fault: "api", "worker", "redis" or "postgres".
    pub programs: &'static [&'static str],
    /// A line has the decisive fact if it contains any of these.
    pub decisive: &'static [&'static str],
}

pub const BUGS: [Bug; 16] = [
    Bug {
        test: "quiet::a_screened_order_is_paid",
        programs: &["api", "worker"],
        decisive: &["order no longer exists"],
    },
    Bug {
        test: "quiet::refunds_are_stored",
        programs: &["api", "postgres"],
        decisive: &["value too long"],
    },
    Bug {
        test: "quiet::a_new_price_is_shown",
        programs: &["api"],
        decisive: &["key=price:tea", "removed=0", "cache hit"],
    },
    Bug {
        test: "quiet::the_ledger_matches_the_order",
        programs: &["worker"],
        decisive: &["gateway timed out", "pay-1-2"],
    },
    Bug {
        test: "quiet::an_order_is_paid_beside_cached_pages",
        programs: &["api", "redis"],
        decisive: &["OOM command not allowed"],
    },
    Bug {
        test: "quiet::a_feed_adds_its_products",
        programs: &["redis", "worker"],
        decisive: &["output buffer limits"],
    },
    Bug {
        test: "errors::a_migrated_customer_can_order",
        programs: &["api", "postgres"],
        decisive: &["orders_pkey", "Key (id)=(3)"],
    },
    Bug {
        test: "errors::two_customers_order_at_once",
        programs: &["api", "postgres"],
        decisive: &["deadlock detected"],
    },
    Bug {
        test: "errors::the_shop_stays_open_during_a_migration",
        programs: &["api", "postgres"],
        decisive: &["cached plan must not change"],
    },
    Bug {
        test: "errors::an_order_ships_with_a_slow_carrier",
        programs: &["worker", "postgres"],
        decisive: &["idle-in-transaction timeout"],
    },
    Bug {
        test: "errors::each_customer_has_a_total",
        programs: &["api"],
        decisive: &["error retrieving column", "accounts.rs"],
    },
    Bug {
        test: "errors::a_gift_is_shipped",
        programs: &["worker"],
        decisive: &["is not a char boundary", "shipping.rs"],
    },
    Bug {
        test: "hangs::an_order_ships_after_a_late_cancellation",
        programs: &["api", "worker", "postgres"],
        decisive: &[
            "idle in transaction",
            "waiting for ShareLock",
            "SET status = 'shipped'",
            "shipping.rs",
        ],
    },
    Bug {
        test: "hangs::a_small_instance_refunds",
        programs: &["api", "postgres"],
        decisive: &[
            "available=0",
            "pool.rs",
            "lifecycle.rs",
            "idle in transaction",
        ],
    },
    Bug {
        test: "hangs::an_order_from_abroad_is_paid",
        programs: &["worker"],
        decisive: &["tax.rs"],
    },
    Bug {
        test: "hangs::a_staging_shop_takes_payments",
        programs: &["worker"],
        decisive: &["\"db0\"", "=db0"],
    },
];

/// The service is healthy in these tests.
pub const WRONG_TESTS: [&str; 6] = [
    "healthy::the_card_is_charged",
    "healthy::a_paid_order_is_shipped",
    "healthy::a_parcel_leaves",
    "healthy::the_last_item_is_sold_once",
    "healthy::a_total_covers_all_orders",
    "healthy::orders_have_distinct_ids",
];
