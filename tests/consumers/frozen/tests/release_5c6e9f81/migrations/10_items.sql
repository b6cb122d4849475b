ALTER TABLE orders ADD item text;
