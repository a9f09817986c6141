-- A schema with one object of each common kind, and some rows.
CREATE SCHEMA audit;
COMMENT ON SCHEMA audit IS 'Who did what';
CREATE TYPE mood AS ENUM ('sad', 'ok', 'it''s great');

CREATE TABLE customer (
    id serial PRIMARY KEY,
    name varchar(40) NOT NULL,
    email text UNIQUE,
    country char(2) DEFAULT 'NO',
    mood mood NOT NULL DEFAULT 'ok',
    born date,
    tags text[] DEFAULT '{}',
    profile jsonb,
    active boolean NOT NULL DEFAULT true,
    created timestamptz NOT NULL DEFAULT now()
);
COMMENT ON TABLE customer IS 'People who buy';
COMMENT ON COLUMN customer.email IS 'May be missing';
CREATE UNIQUE INDEX customer_lower_name ON customer (lower(name));

CREATE TABLE purchase (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    customer_id integer NOT NULL REFERENCES customer ON DELETE CASCADE,
    total numeric(10, 2) NOT NULL CHECK (total >= 0),
    state text NOT NULL DEFAULT 'open',
    weight real,
    placed timestamp(3),
    CONSTRAINT known_state CHECK (state IN ('open', 'paid'))
);
CREATE INDEX purchase_open ON purchase (customer_id, placed DESC) INCLUDE (total)
    WHERE state = 'open';

CREATE TABLE "Line Item" (
    purchase_id bigint REFERENCES purchase (id) ON UPDATE CASCADE,
    "position" smallint,
    note text,
    PRIMARY KEY (purchase_id, "position")
);

CREATE SEQUENCE audit.ticket START 100 INCREMENT 5;
CREATE TABLE audit.event (
    ticket bigint DEFAULT nextval('audit.ticket'),
    customer_id integer REFERENCES customer ON DELETE SET NULL,
    token uuid,
    took interval,
    payload bytea
);

CREATE VIEW spending AS
SELECT c.name, sum(p.total) AS total
FROM customer c JOIN purchase p ON p.customer_id = c.id
WHERE c.active
GROUP BY c.name;
CREATE VIEW audit.big_spender AS SELECT name FROM spending WHERE total > 50;

CREATE FUNCTION with_tax(amount numeric, rate numeric DEFAULT 0.25) RETURNS numeric
LANGUAGE sql IMMUTABLE AS $$ SELECT round(amount * (1 + rate), 2) $$;
COMMENT ON FUNCTION with_tax(numeric, numeric) IS 'Adds tax';
CREATE FUNCTION audit.purchases_of(who integer) RETURNS TABLE (purchase bigint, amount numeric)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT p.id, p.total FROM public.purchase p WHERE p.customer_id = who;
END $$;

INSERT INTO customer (id, name, email, mood, born, tags, profile, created) VALUES
    (1, 'Ada', 'ada@example.org', 'it''s great', '1815-12-10', '{math,"a b"}', '{"a": [1, 2]}',
     '2024-01-02 03:04:05.678+00'),
    (2, E'Tab\tand\\slash', NULL, 'sad', NULL, '{}', NULL, '2024-02-03 00:00:00+00'),
    (3, 'Åse', 'ase@example.org', 'ok', '2000-02-29', NULL, '"text"', '2024-03-04 00:00:00+00');
SELECT setval('customer_id_seq', 3);
INSERT INTO purchase (id, customer_id, total, state, weight, placed) OVERRIDING SYSTEM VALUE VALUES
    (1, 1, 70.5, 'paid', 1.5, '2024-05-06 07:08:09.123'),
    (2, 1, 9.99, 'open', NULL, NULL),
    (3, 3, 0, 'open', 0.1, '2024-06-07 00:00:00');
SELECT setval(pg_get_serial_sequence('purchase', 'id'), 40);
INSERT INTO "Line Item" VALUES (1, 1, E'two\nlines'), (1, 2, NULL), (2, 1, '');
INSERT INTO audit.event VALUES
    (100, 1, 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '1 day 02:03:04', '\x00ff');
SELECT setval('audit.ticket', 100);
