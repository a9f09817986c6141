-- The users' objects in the archives that scripts/build/upgrade-fixture.sh writes.
CREATE TABLE item (
    k int4 PRIMARY KEY, id serial, small int2, big int8, ratio float8, flag bool DEFAULT true,
    name text NOT NULL UNIQUE, code varchar(8) CHECK (code <> ''), data bytea, at timestamptz, u uuid
);
CREATE INDEX item_by_big ON item (k, big);
CREATE TABLE note (body text);
CREATE FUNCTION rename_item(in_k int4, in_name text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE old text;
BEGIN
    SELECT name INTO old FROM item WHERE k = in_k;
    UPDATE item SET name = in_name WHERE k = in_k;
    RETURN old;
END $$;
INSERT INTO item (k, small, big, ratio, name, code, data, at, u)
    SELECT g, -g, g * 10000000000, g / 4.0, 'item ' || g, NULLIF('c' || g % 3, 'c0'), '\x00ff',
           '2024-02-29 12:00:00.5+00', '00112233-4455-6677-8899-aabbccddeeff'
    FROM generate_series(1, 40) g;
INSERT INTO note VALUES ('grüße'), (NULL), ('grüße');

-- Roles, a policy, a view, a trigger and capture.
CREATE USER ann;
CREATE USER bob;
CREATE SCHEMA shop;
CREATE TYPE shop.plan AS ENUM ('free', 'paid');
CREATE TABLE shop.customer (
    id int4 PRIMARY KEY, seller text, mail text, plan shop.plan, spent numeric(8, 2), extra jsonb
) WITH (dbos.provenance = 'write_data');
CREATE UNIQUE INDEX customer_by_mail ON shop.customer (lower(mail)) WHERE plan = 'paid';
CREATE TABLE shop.change (id int8 GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int4);
CREATE FUNCTION shop.record_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    INSERT INTO shop.change (customer) VALUES (NEW.id);
    RETURN NULL;
END $$;
CREATE TRIGGER record_change AFTER UPDATE OF spent ON shop.customer
    FOR EACH ROW EXECUTE FUNCTION shop.record_change();
CREATE VIEW shop.revenue AS SELECT plan, sum(spent) AS total FROM shop.customer GROUP BY plan;
ALTER TABLE shop.customer ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON shop.customer USING (seller = current_user);
GRANT USAGE ON SCHEMA shop TO ann, bob;
GRANT SELECT, UPDATE ON shop.customer TO ann, bob;
INSERT INTO shop.customer VALUES
    (7, 'ann', 'seven@example.com', 'paid', 10.50, '{"a": [1]}'),
    (8, 'bob', 'eight@example.com', 'paid', 2.25, NULL),
    (9, 'bob', 'nine@example.com', 'free', 0, NULL);
UPDATE shop.customer SET spent = spent + 1 WHERE id = 7;

-- Release ee1f47e2 skips the foreign keys of such a table in an explicit transaction.
CREATE TABLE shop.pair (a int4, b int4, PRIMARY KEY (a, b));
INSERT INTO shop.pair VALUES (1, 1);
CREATE TABLE shop.link (a int4, b int4, FOREIGN KEY (a, b) REFERENCES shop.pair MATCH FULL);
INSERT INTO shop.link VALUES (1, 1), (NULL, NULL);
