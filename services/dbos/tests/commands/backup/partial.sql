CREATE ROLE ann LOGIN;
CREATE ROLE bob;
CREATE TYPE plan AS ENUM ('free', 'paid');
CREATE TABLE customer (
    id serial PRIMARY KEY CHECK (id > 0),
    n int GENERATED ALWAYS AS IDENTITY,
    mail text UNIQUE,
    "Plan" plan DEFAULT 'free',
    boss int REFERENCES customer,
    twice int GENERATED ALWAYS AS (id * 2) STORED
) WITH (dbos.subject = 'id', dbos.personal = 'mail', dbos.provenance = 'write_data',
        dbos.provenance_omit = '"Plan"');
CREATE INDEX by_plan ON customer ("Plan");
COMMENT ON TABLE customer IS 'a;
\b DATABASE shop ';
CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customer ON DELETE CASCADE);
INSERT INTO customer (mail) VALUES ('a'), ('b'), ('c');
INSERT INTO orders VALUES (1, 1), (2, 2);
CREATE TABLE bare ();
CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.mail := upper(NEW.mail);
    RETURN NEW;
END $$;
CREATE TRIGGER shout BEFORE INSERT ON customer FOR EACH ROW EXECUTE FUNCTION shout();
ALTER TABLE customer OWNER TO ann;
GRANT SELECT ON customer, orders TO bob;
ALTER TABLE customer ENABLE ROW LEVEL SECURITY;
CREATE POLICY later ON customer TO bob USING (id > 1);
CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM orders;
ALTER MATERIALIZED VIEW total OWNER TO bob;
ALTER DEFAULT PRIVILEGES GRANT DELETE ON TABLES TO bob;
REVOKE TEMPORARY ON DATABASE shop FROM PUBLIC;
ALTER DATABASE shop SET timezone = 'Europe/Oslo';
