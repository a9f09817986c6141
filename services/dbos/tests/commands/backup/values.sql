-- Rows that break the modifiers of their columns, as a trigger of release e5c75c87 could store them.
CREATE DOMAIN short AS varchar(2);
CREATE TABLE item (
    id int PRIMARY KEY, n int, price numeric(6,2), code varchar(3) UNIQUE, pad char(2), at timestamp(0),
    days interval day, sizes numeric(2,1)[], tag short
) WITH (dbos.provenance = 'write_data');
CREATE TABLE "No key" ("A b" numeric(2,0));
CREATE TABLE log (price numeric(3,1));
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN EXECUTE 'INSERT INTO log VALUES (1.25)'; INSERT INTO log VALUES (1.25); RETURN NEW; END $$;
CREATE TRIGGER note BEFORE INSERT OR UPDATE ON item FOR EACH ROW EXECUTE FUNCTION note();
SET dbos.verbatim = on;
INSERT INTO item VALUES
    (1, 0, 1.005, 'toolong', 'a', '2024-01-01 10:00:00.7', '1 day 5 hours', '{1.25}', 'long'),
    (2, 0, 12345, 'other', NULL, NULL, NULL, NULL, NULL),
    (3, 0, 1.00, 'ok', 'ok', NULL, NULL, NULL, NULL);
INSERT INTO "No key" VALUES (100), (1), (1.5);
CREATE MATERIALIZED VIEW codes AS SELECT code FROM item WITH NO DATA;
REFRESH MATERIALIZED VIEW codes;
RESET dbos.verbatim;
