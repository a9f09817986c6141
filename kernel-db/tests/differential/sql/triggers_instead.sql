-- INSTEAD OF triggers, and the statement triggers of views.
CREATE TABLE batch (k int, first int, items text[], PRIMARY KEY (k, first));
CREATE TABLE log (n int PRIMARY KEY, what text);
CREATE FUNCTION say(said text) RETURNS void LANGUAGE sql AS $$ INSERT INTO log SELECT count(*), said FROM log $$;
CREATE VIEW item AS SELECT b.k, (b.first + u.n - 1)::int AS n, u.body::varchar(5) AS body FROM batch b, unnest(b.items) WITH ORDINALITY u (body, n) WHERE u.body IS NOT NULL;
INSERT INTO item VALUES (1, 1, 'a');
CREATE FUNCTION write_item() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM say(concat_ws(' ', TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_SCHEMA, TG_TABLE_NAME, TG_RELID::regclass, TG_ARGV[0], OLD, NEW));
  IF NEW.body = 'skip' OR OLD.body = 'keep' THEN RETURN NULL; END IF;
  IF TG_OP <> 'INSERT' THEN
    UPDATE batch SET items[OLD.n - first + 1] = NULL WHERE k = OLD.k AND OLD.n BETWEEN first AND first + cardinality(items) - 1;
    DELETE FROM batch WHERE k = OLD.k AND array_remove(items, NULL) = '{}';
  END IF;
  IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
  NEW.body := coalesce(NEW.body, 'none');
  INSERT INTO batch VALUES (NEW.k, NEW.n, ARRAY[NEW.body]);
  RETURN NEW;
END $$;
CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM say(concat_ws(' ', TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, (SELECT count(*) FROM batch)));
  RETURN NEW;
END $$;
CREATE TRIGGER w INSTEAD OF INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION write_item('x');
CREATE TRIGGER b BEFORE INSERT OR UPDATE OR DELETE ON item EXECUTE FUNCTION tell();
CREATE TRIGGER a AFTER INSERT OR UPDATE OF body OR DELETE ON item EXECUTE FUNCTION tell();
INSERT INTO batch VALUES (1, 1, '{a,b,c}');
INSERT INTO item VALUES (2, 1, 'd'), (2, 2, 'skip'), (2, 3, DEFAULT) RETURNING *, n + 1 AS next;
INSERT INTO item (k, n) SELECT k + 10, n FROM item WHERE k = 1 ORDER BY n;
INSERT INTO item AS i VALUES (3, 1, 'keep'), (3, 2, 'e') RETURNING i.n, (SELECT count(*) FROM batch);
INSERT INTO item VALUES (2, 1, 'dup');
INSERT INTO item VALUES (4, 1, 'too long');
INSERT INTO item (nothing) VALUES (1);
UPDATE item SET body = body || '!' WHERE k = 1 AND n = 2 RETURNING *;
UPDATE item SET n = n + 10 WHERE k = 3 RETURNING n;
UPDATE item SET (n, body) = (SELECT 7, 'f') WHERE k = 2 AND n = 1;
UPDATE item SET body = DEFAULT WHERE false;
DELETE FROM item WHERE k = 1 AND n = 3 RETURNING body;
DELETE FROM item WHERE k = 3;
SELECT * FROM item ORDER BY k, n;
SELECT * FROM log ORDER BY n;
DROP TRIGGER a ON item;
DROP TRIGGER b ON item;
DROP TRIGGER b ON item;
DROP TRIGGER IF EXISTS b ON item;
-- Subqueries see the tables as they were, and a join fires the trigger for each of its rows.
UPDATE item SET body = (SELECT count(*) FROM item i WHERE i.body = 'none' AND i.k = item.k) WHERE k = 11 RETURNING *;
DELETE FROM item USING (VALUES (1), (1)) v (x) WHERE k = 11 AND n = x RETURNING n, x;
UPDATE item i SET body = v.b FROM (VALUES (2, 'g')) v (x, b) WHERE k = 11 AND n = x RETURNING i.*, b;
WITH gone AS (DELETE FROM item WHERE k = 11 RETURNING *) SELECT count(*), (SELECT count(*) FROM item WHERE k = 11) FROM gone;
WITH gone AS (DELETE FROM item WHERE k = 2 RETURNING *) INSERT INTO item SELECT 5, n, body FROM gone RETURNING *;
DO $$ DECLARE got text; BEGIN INSERT INTO item VALUES (6, 1) RETURNING body INTO got; UPDATE item SET body = got || FOUND::int WHERE k = 6; END $$;
-- A simple view over the view is written through the triggers.
CREATE VIEW five AS SELECT k, n AS place, body FROM item WHERE k = 5;
INSERT INTO five VALUES (5, 20, NULL) RETURNING *;
UPDATE five SET body = 'h' WHERE place = 20 RETURNING *;
DELETE FROM five WHERE place = 3;
SELECT * FROM item ORDER BY k, n;
-- A trigger replaces the automatic write for its own events only. Several run in the order of their names.
CREATE TABLE t (k int PRIMARY KEY, v int);
CREATE VIEW plain AS SELECT * FROM t;
CREATE FUNCTION twice() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.v := NEW.v * 2; NEW.k := NEW.k + 1; RETURN NEW; END $$;
CREATE FUNCTION store() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO t VALUES (NEW.k, NEW.v);
  IF NEW.k < 4 THEN INSERT INTO plain VALUES (NEW.k, NEW.v); END IF;
  RETURN NEW;
END $$;
CREATE TRIGGER second INSTEAD OF INSERT ON plain FOR EACH ROW EXECUTE FUNCTION store();
CREATE TRIGGER first INSTEAD OF INSERT ON plain FOR EACH ROW EXECUTE FUNCTION twice();
CREATE TRIGGER told AFTER INSERT OR UPDATE ON plain EXECUTE FUNCTION tell();
DELETE FROM log;
INSERT INTO plain VALUES (1, 1) RETURNING *;
UPDATE plain SET v = v + 1 WHERE k = 2;
SELECT * FROM t ORDER BY k;
SELECT * FROM log ORDER BY n;
-- What cannot be created.
CREATE TRIGGER x INSTEAD OF INSERT ON t FOR EACH ROW EXECUTE FUNCTION tell();
CREATE TRIGGER x BEFORE INSERT ON plain FOR EACH ROW EXECUTE FUNCTION tell();
CREATE TRIGGER x INSTEAD OF INSERT ON plain EXECUTE FUNCTION tell();
CREATE TRIGGER x INSTEAD OF UPDATE OF v ON plain FOR EACH ROW EXECUTE FUNCTION tell();
CREATE TRIGGER x INSTEAD OF INSERT ON plain FOR EACH ROW WHEN (NEW.v > 0) EXECUTE FUNCTION tell();
CREATE TRIGGER first INSTEAD OF INSERT ON plain FOR EACH ROW EXECUTE FUNCTION tell();
MERGE INTO item USING t ON false WHEN NOT MATCHED THEN INSERT VALUES (9, 9, 'z');
-- differs: PostgreSQL ignores the clause, and passes on the trigger's errors
INSERT INTO item VALUES (9, 9, 'skip') ON CONFLICT DO NOTHING;
-- The catalogue.
SELECT tgrelid::regclass::text, tgname, tgtype, tgnargs, pg_get_triggerdef(oid, true) FROM pg_trigger WHERE tgrelid IN ('item'::regclass, 'plain'::regclass);
SELECT trigger_name, event_manipulation, action_order, action_orientation, action_timing FROM information_schema.triggers WHERE event_object_table IN ('item', 'plain');
SELECT table_name, is_updatable, is_insertable_into, is_trigger_updatable, is_trigger_deletable, is_trigger_insertable_into FROM information_schema.views WHERE table_name IN ('item', 'plain', 'five');
SELECT relname, relhastriggers FROM pg_class WHERE relname IN ('item', 'plain', 'five');
SELECT classid::regclass::text, deptype FROM pg_depend WHERE refobjid = (SELECT oid FROM pg_proc WHERE proname = 'twice');
-- Triggers follow their view, and go with their function.
CREATE OR REPLACE VIEW plain AS SELECT k, v, v + 1 AS more FROM t;
ALTER VIEW plain RENAME COLUMN more TO next;
ALTER FUNCTION twice() RENAME TO doubled;
INSERT INTO plain VALUES (10, 1, 5) RETURNING *;
DROP FUNCTION doubled();
CREATE OR REPLACE TRIGGER first INSTEAD OF INSERT ON plain FOR EACH ROW EXECUTE FUNCTION tell();
DROP FUNCTION doubled();
DROP FUNCTION tell() CASCADE;
INSERT INTO plain VALUES (20, 1) RETURNING *;
DROP FUNCTION store() CASCADE;
INSERT INTO plain VALUES (21, 1) RETURNING *;
CREATE SCHEMA other;
ALTER FUNCTION write_item() SET SCHEMA other;
DROP SCHEMA other CASCADE;
DELETE FROM item;
SELECT count(*) FROM item;
