-- The tables of `dbos bench analytics`. `expected.rs` computes the same rows.
DROP SCHEMA IF EXISTS bench_analytics CASCADE;
CREATE SCHEMA bench_analytics;

CREATE TABLE bench_analytics.customers (id int4 PRIMARY KEY, region text NOT NULL);

CREATE TABLE bench_analytics.orders (
    id int8 PRIMARY KEY,
    customer int4 NOT NULL,
    product int4 NOT NULL,
    amount int4 NOT NULL,
    status text NOT NULL
);

-- Gets the number of orders when all of them are stored.
CREATE TABLE bench_analytics.loaded (orders int8 PRIMARY KEY);

INSERT INTO bench_analytics.customers
SELECT id, 'region ' || 10 + id % 20 FROM generate_series(0, 9999) id;
