-- The forms of the libraries' migrations, on the schema of a repair shop.

-- The runner finds the schema's version, under an advisory lock.
SELECT 1 FROM pg_database WHERE datname = $1 \bind ["absent"];
SELECT pg_try_advisory_lock($1) \bind [7000000000];
SELECT EXISTS (SELECT 1 FROM information_schema.schemata WHERE schema_name = $1) \bind ["shop"];
CREATE SCHEMA IF NOT EXISTS "shop";
CREATE TABLE IF NOT EXISTS "shop".revision (number BIGINT NOT NULL PRIMARY KEY);
SELECT table_name FROM information_schema.tables WHERE table_schema = $1 AND table_name = 'revision' \bind ["shop"];

BEGIN;
CREATE EXTENSION IF NOT EXISTS "uuid-ossp";
CREATE TABLE "shop".repair (
  id TEXT PRIMARY KEY, state TEXT, bench TEXT, ticket TEXT, mechanic TEXT, make VARCHAR(255) DEFAULT NULL,
  urgency INT4 NOT NULL DEFAULT 0, tries BIGINT DEFAULT 0, allowed BIGINT, due BIGINT,
  opened BIGINT NOT NULL DEFAULT (EXTRACT(epoch FROM now()) * 1000.0)::bigint);
CREATE INDEX by_opening ON "shop".repair (opened);
ALTER TABLE "shop".repair ADD CONSTRAINT one_ticket UNIQUE (bench, ticket);
CREATE TABLE "shop".stage (
  repair TEXT NOT NULL, "offset" INT4 NOT NULL, tool TEXT NOT NULL DEFAULT '', fault TEXT,
  PRIMARY KEY (repair, "offset"),
  FOREIGN KEY (repair) REFERENCES "shop".repair (id) ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TABLE "shop".memo (
  id TEXT NOT NULL DEFAULT gen_random_uuid(), repair TEXT NOT NULL, words TEXT,
  FOREIGN KEY (repair) REFERENCES "shop".repair (id) ON UPDATE CASCADE ON DELETE CASCADE);
CREATE TABLE "shop".gauge (
  id TEXT PRIMARY KEY DEFAULT uuid_generate_v4()::TEXT, name TEXT NOT NULL UNIQUE,
  level DOUBLE PRECISION NOT NULL DEFAULT 1.0, serial NUMERIC(38, 0), taken NUMERIC(38, 15));
CREATE OR REPLACE FUNCTION "shop".ring() RETURNS TRIGGER AS $$
DECLARE
  label text := NEW.repair || '/' || NEW.id;
BEGIN
  PERFORM pg_notify('bell', label);
  RETURN NEW;
END $$ LANGUAGE plpgsql;
DROP TRIGGER IF EXISTS ring ON "shop".memo;
CREATE TRIGGER ring AFTER INSERT ON "shop".memo FOR EACH ROW EXECUTE FUNCTION "shop".ring();
INSERT INTO "shop".revision (number) VALUES ($1) \bind [1];
COMMIT;

-- Later migrations find rows.
INSERT INTO shop.repair (id, state, opened) VALUES ('old', 'done', 5);
INSERT INTO shop.stage VALUES ('old', 0);
INSERT INTO shop.memo (repair) VALUES ('old');
BEGIN;
ALTER TABLE "shop".repair ADD COLUMN begun BIGINT, ADD COLUMN ended BIGINT, ADD COLUMN IF NOT EXISTS labels JSONB;
ALTER TABLE "shop"."memo" ADD COLUMN "seen" BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE "shop"."stage" ADD COLUMN IF NOT EXISTS "filed" BIGINT NOT NULL DEFAULT (EXTRACT(epoch FROM now()) * 1000.0)::bigint;
CREATE INDEX IF NOT EXISTS by_label ON "shop".repair USING GIN (labels) WHERE labels IS NOT NULL;
DO $$ BEGIN
  IF NOT EXISTS (SELECT 1 FROM information_schema.table_constraints
                 WHERE table_schema = 'shop' AND table_name = 'memo' AND constraint_type = 'PRIMARY KEY') THEN
    ALTER TABLE "shop".memo ADD PRIMARY KEY (id);
  END IF;
END $$;
UPDATE "shop".revision SET number = $1 \bind [2];
COMMIT;

-- Functions for clients that have only SQL.
BEGIN;
DROP FUNCTION IF EXISTS "shop".book(TEXT, JSON[]);
CREATE FUNCTION "shop".book(wanted TEXT, parts JSON[] DEFAULT ARRAY[]::JSON[], wishes JSON DEFAULT '{}'::JSON, ticket TEXT DEFAULT NULL)
RETURNS TEXT AS $$
DECLARE
  chosen TEXT := COALESCE(wanted, gen_random_uuid()::TEXT);
  moment BIGINT;
BEGIN
  IF jsonb_typeof(wishes::jsonb) != 'object' THEN
    RAISE EXCEPTION 'wishes have names';
  END IF;
  moment := EXTRACT(epoch FROM now()) * 1000;
  INSERT INTO "shop".repair (id, bench, ticket, opened, state)
  VALUES (chosen, 'desk', ticket, moment, json_build_object('parts', parts, 'wishes', wishes)::TEXT)
  ON CONFLICT (id) DO UPDATE SET opened = EXCLUDED.opened;
  RETURN chosen;
EXCEPTION WHEN unique_violation THEN
  RAISE EXCEPTION 'taken' USING DETAIL = format('ticket %s', ticket), ERRCODE = 'unique_violation';
END $$ LANGUAGE plpgsql;
CREATE FUNCTION "shop".remark(about TEXT, words JSON) RETURNS VOID AS $$
BEGIN
  INSERT INTO "shop".memo (repair, words) VALUES (about, words) ON CONFLICT (id) DO NOTHING;
EXCEPTION WHEN foreign_key_violation THEN
  RAISE EXCEPTION 'no such repair' USING ERRCODE = 'foreign_key_violation';
END $$ LANGUAGE plpgsql;
ALTER FUNCTION "shop".book(TEXT, JSON[], JSON, TEXT) SET search_path = pg_catalog, pg_temp;
ALTER FUNCTION "shop".ring() SET search_path = pg_catalog, pg_temp;
COMMIT;

-- Index changes outside a transaction, after a search for the remains of a failed one.
SELECT c.relname FROM pg_namespace s JOIN pg_class c ON c.relnamespace = s.oid JOIN pg_index x ON x.indexrelid = c.oid
WHERE s.nspname = $1 AND NOT x.indisvalid \bind ["shop"];
DROP INDEX CONCURRENTLY IF EXISTS "shop"."by_opening";
CREATE INDEX CONCURRENTLY IF NOT EXISTS "by_end" ON "shop"."repair" ("ended") WHERE "ended" IS NOT NULL;
CREATE INDEX CONCURRENTLY IF NOT EXISTS "by_turn" ON "shop"."repair" ("bench", "state", "urgency", "opened")
INCLUDE ("mechanic") WHERE "state" IN ('waiting', 'active');
CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS "by_ticket" ON "shop"."repair" ("bench", "ticket") WHERE "ticket" IS NOT NULL;
ALTER TABLE "shop".repair DROP CONSTRAINT IF EXISTS one_ticket;
ALTER TABLE "shop".stage DROP CONSTRAINT IF EXISTS stage_repair_fkey;
SELECT number FROM "shop".revision ORDER BY number DESC LIMIT 1;
SELECT pg_advisory_unlock($1) \bind [7000000000];

SELECT indexname FROM pg_indexes WHERE schemaname = 'shop' ORDER BY 1;
SELECT shop.book($1, ARRAY['1', '"nut"']::json[], ticket => $2) \bind ["booked", "t"];
SELECT shop.book('second', ticket => 't') \fails;
SELECT shop.book('third', wishes => '[]') \fails;
SELECT shop.remark('booked', '{"a": 1}');
SELECT shop.remark('absent', '1') \fails;
SELECT r.state, m.words, m.seen FROM shop.repair r JOIN shop.memo m ON m.repair = r.id ORDER BY r.id;
DELETE FROM shop.repair WHERE id = ANY($1) \bind [["booked"]];
