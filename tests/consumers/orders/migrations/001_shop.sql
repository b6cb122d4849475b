CREATE TABLE products (sku text PRIMARY KEY, cents int NOT NULL, stock int NOT NULL DEFAULT 0);
CREATE TABLE orders (
    id serial PRIMARY KEY,
    customer text NOT NULL,
    country text NOT NULL DEFAULT 'DE',
    note text NOT NULL DEFAULT '',
    cents int NOT NULL,
    status text NOT NULL DEFAULT 'new'
);
CREATE TABLE charges (key text PRIMARY KEY, order_id int NOT NULL, cents int NOT NULL);
CREATE TABLE audit (order_id int NOT NULL, actor varchar(32) NOT NULL, action text NOT NULL);
CREATE TABLE schedules (name text PRIMARY KEY);

INSERT INTO products VALUES ('tea', 400, 50), ('mug', 900, 50), ('pot', 3000, 1);
INSERT INTO schedules VALUES ('daily-digest');
