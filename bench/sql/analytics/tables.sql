-- The tables of the shape `orders`. `expected.rs` computes the same rows.
CREATE TABLE customers (id int4 PRIMARY KEY, region text NOT NULL);

CREATE TABLE orders (
    id int8 PRIMARY KEY,
    customer int4 NOT NULL,
    product int4 NOT NULL,
    amount int4 NOT NULL,
    status text NOT NULL
);

INSERT INTO customers
SELECT id, 'region ' || 10 + id % 20 FROM generate_series(0, 9999) series(id);
