-- The forms of the libraries' queries. Each comment names the libraries' use of the forms below it.

-- Starting, recovering and deduplicating a workflow.
SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED;
SHOW TRANSACTION ISOLATION LEVEL;
BEGIN;
INSERT INTO shop.repair (id, state, bench, opened, ticket, labels)
VALUES ($1, $2, $3, $4, $5, $6::jsonb), ($7, $2, $3, $8, $9, $10::jsonb)
\bind ["a1", "waiting", "left", 110, "t", "{\"colour\": \"red\", \"size\": 2}", "a2", 120, null, null];
INSERT INTO shop.repair (id, state, opened, allowed) VALUES ($1, $2, $3, $4) ON CONFLICT (id) DO NOTHING \bind ["b1", "active", 250, 40];
COMMIT;
INSERT INTO shop.repair (id, state, mechanic) VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE
SET mechanic = COALESCE(repair.mechanic, EXCLUDED.mechanic),
    tries = CASE WHEN EXCLUDED.state NOT IN ($4, $5) THEN repair.tries + $6 ELSE repair.tries END,
    state = CASE WHEN EXCLUDED.state IN ($4, $5) OR repair.state !='active' THEN repair.state ELSE EXCLUDED.state END
RETURNING tries, state, mechanic, due \bind ["b1", "active", "kim", "waiting", "parked", 1];
INSERT INTO shop.repair (id, bench, ticket) VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE SET tries = 1 \bind ["a3", "left", "t"] \fails;
SELECT id FROM shop.repair WHERE bench = $1 AND ticket = $2 \bind ["left", "t"];
UPDATE shop.repair SET mechanic = $1 WHERE id = $2 AND (mechanic IS NULL OR mechanic <> $1) \bind ["lee", "b1"];
UPDATE shop.repair SET mechanic = $1 WHERE id = $2 AND mechanic IS DISTINCT FROM $3 \bind ["lee", "b1", "lee"];

-- Queues, with their rate limits, partitions, delays and debouncing.
BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT pg_try_advisory_xact_lock($1, $2) \bind [-5, 9];
SELECT COUNT(*) FROM shop.repair WHERE bench = $1 AND state NOT IN ($2, $3) AND opened > $4 \bind ["left", "done", "parked", 115];
SELECT id FROM shop.repair WHERE bench = $1 AND state = $2 AND (mechanic = $3 OR mechanic IS NULL)
ORDER BY urgency ASC, opened ASC FOR UPDATE NOWAIT LIMIT 1 \bind ["left", "waiting", "kim"];
UPDATE shop.repair SET state = $1, begun = $2, mechanic = COALESCE(mechanic, $3),
  due = CASE WHEN allowed IS NOT NULL AND due IS NULL THEN $2 + allowed ELSE due END
WHERE id = $4 AND state = $5 RETURNING begun, due, mechanic \bind ["active", 300, "kim", "a1", "waiting"];
COMMIT;
BEGIN ISOLATION LEVEL READ COMMITTED;
SELECT id FROM shop.repair WHERE bench = $1 AND state = $2 ORDER BY urgency, opened FOR UPDATE SKIP LOCKED LIMIT 5 \bind ["left", "waiting"];
ROLLBACK;
SELECT DISTINCT bench FROM shop.repair WHERE state = $1 AND bench IS NOT NULL \bind ["waiting"];
UPDATE shop.repair SET due = CASE WHEN allowed IS NOT NULL AND allowed < $1 THEN allowed ELSE $1 END WHERE id = $2 RETURNING due \bind [90, "b1"];
UPDATE shop.repair SET begun = $1, ticket = CASE WHEN tries > 0 THEN NULL ELSE ticket END WHERE due <= $1 \bind [260];

-- Steps, events and streams.
INSERT INTO shop.stage (repair, "offset", tool, fault) VALUES ($1, $2, $3, $4) ON CONFLICT (repair, "offset") DO NOTHING \bind ["a1", 0, "saw", null];
INSERT INTO shop.stage (repair, "offset", fault) VALUES ($1, $2, $3)
ON CONFLICT ("offset", repair) DO UPDATE SET fault = EXCLUDED.fault \bind ["a1", 0, "blunt"];
INSERT INTO shop.stage (repair, tool, "offset", filed)
SELECT $1, $2, COALESCE((SELECT MAX("offset") FROM shop.stage WHERE repair = $1 AND tool = $2), -1) + 1, $3 \bind ["a1", "saw", 7];
SELECT tool, "offset", fault FROM shop.stage WHERE repair = $1 AND "offset" >= $2 ORDER BY "offset" ASC LIMIT $3 \bind ["a1", 0, 9];

-- Messages and their notifications.
BEGIN;
LISTEN door;
COMMIT;
INSERT INTO shop.memo (id, repair, words) VALUES ($1, $2, $3), ($4, $2, $5) ON CONFLICT (id) DO NOTHING \bind ["m1", "a1", "first", "m2", "second"];
INSERT INTO shop.memo (id, repair) VALUES ($1, $2) ON CONFLICT (id) DO NOTHING \bind ["m3", "absent"] \fails;
SELECT EXISTS (SELECT 1 FROM shop.memo WHERE repair = $1 AND seen = $2) \bind ["a1", false];
WITH head AS (SELECT id FROM shop.memo WHERE repair = $1 AND seen = false ORDER BY words ASC LIMIT 1)
UPDATE shop.memo SET seen = true WHERE id = (SELECT id FROM head) RETURNING words \bind ["a1"];
UPDATE shop.memo SET seen = TRUE WHERE repair = $1 AND seen = FALSE
AND id = (SELECT id FROM shop.memo WHERE repair = $2 AND seen = FALSE ORDER BY words LIMIT 1) RETURNING words \bind ["a1", "a1"];
SELECT pg_notify($1, label) FROM unnest($2::text[]) AS label \bind ["bell", ["x", "y"]];

-- Forks.
SELECT repair, COALESCE(MAX(CASE WHEN fault IS NOT NULL THEN "offset" END), MAX("offset")), MAX("offset") FILTER (WHERE fault IS NOT NULL)
FROM shop.stage WHERE repair = ANY($1) GROUP BY repair ORDER BY 1 \bind [["a1", "old"]];
BEGIN;
INSERT INTO shop.stage (repair, "offset", tool, fault) SELECT p.copy, s."offset", s.tool, s.fault
FROM (SELECT CAST($1 AS TEXT) AS model, CAST($2 AS TEXT) AS copy, CAST($3 AS INTEGER) AS stop
      UNION ALL SELECT CAST($4 AS TEXT), CAST($5 AS TEXT), CAST($6 AS INTEGER)) AS p
JOIN shop.stage s ON s.repair = p.model AND s."offset" < p.stop \bind ["a1", "a2", 1, "old", "b1", 3];
WITH pairs(model, copy, stop) AS (VALUES ($1::text, $2::text, $3::int)),
uses AS (SELECT p.copy, s."offset", ROW_NUMBER() OVER (PARTITION BY s.repair, s.tool ORDER BY s."offset" DESC) AS age
         FROM pairs p JOIN shop.stage s ON s.repair = p.model AND s."offset" < p.stop)
INSERT INTO shop.memo (repair, words) SELECT copy, "offset" FROM uses WHERE age = 1 RETURNING repair, words \bind ["a1", "a2", 2];
INSERT INTO shop.memo (repair, words) SELECT repair, tool
FROM (SELECT repair, tool, ROW_NUMBER() OVER (PARTITION BY tool ORDER BY "offset" DESC) AS age FROM shop.stage WHERE repair = $1) uses
WHERE age = 1 \bind ["a1"];
COMMIT;

-- Finishing, cancelling and resuming.
UPDATE shop.repair SET state = $1, ended = $2, due = $2, ticket = NULL WHERE id = $3 AND state NOT IN ($4, $5) \bind ["done", 400, "a1", "done", "dropped"];
WITH known AS (SELECT id, state FROM shop.repair WHERE id = ANY($3)),
changed AS (UPDATE shop.repair SET state = $1, ended = $2, bench = NULL WHERE id = ANY($3) AND state NOT IN ($4, $1) RETURNING id)
SELECT id, state FROM known ORDER BY id \bind ["dropped", 500, ["a1", "a2", "absent"], "done"];

-- Lists and aggregates.
SELECT id, COALESCE((SELECT s.fault FROM shop.stage s WHERE s.repair = repair.id AND s."offset" = 0), repair.state) AS state
FROM shop.repair WHERE id LIKE ANY($1) AND (bench = ANY($2) OR bench IS NULL) AND opened >= $3
ORDER BY opened DESC LIMIT $4 OFFSET $5 \bind [["a%", "b%"], ["left"], 100, 2, 1];
SELECT id, labels FROM shop.repair WHERE (id LIKE $1 OR id LIKE $2) AND labels @> $3::jsonb \bind ["a%", "b%", "{\"size\": 2}"];
SELECT (CAST(FLOOR(opened::numeric / $1) AS BIGINT) * $2) AS period, COUNT(*), MIN(opened), MAX(begun - opened) FROM shop.repair
WHERE state = ANY($3) GROUP BY (CAST(FLOOR(opened::numeric / $1) AS BIGINT) * $2) ORDER BY 1 LIMIT 10000000 \bind [100, 100, ["done", "dropped", "active"]];
SELECT (floor(opened / 100) * 100)::bigint AS period, COUNT(*) AS count FROM shop.repair GROUP BY (floor(opened / 100) * 100)::bigint ORDER BY 1;
SELECT CASE WHEN fault IS NULL THEN 'good' ELSE 'bad' END AS verdict, COUNT(*) FROM shop.stage
WHERE (CASE WHEN fault IS NULL THEN 'good' ELSE 'bad' END) = ANY($1)
GROUP BY CASE WHEN fault IS NULL THEN 'good' ELSE 'bad' END ORDER BY 1 \bind [["good", "bad"]];

-- Registries of queues, schedules and versions, and the state of event sources.
INSERT INTO shop.gauge (name, level, serial) VALUES ($1, $2, $3) ON CONFLICT (name) DO NOTHING \bind ["oil", 0.25, 3];
INSERT INTO shop.gauge (name, level, serial, taken) VALUES ($1, $2, $3, $4) ON CONFLICT (name) DO UPDATE
SET level = CASE WHEN EXCLUDED.taken > gauge.taken OR EXCLUDED.serial > gauge.serial THEN EXCLUDED.level ELSE gauge.level END,
    serial = GREATEST(EXCLUDED.serial, gauge.serial), taken = GREATEST(EXCLUDED.taken, gauge.taken)
RETURNING level, serial, taken \bind ["oil", 0.5, 4, 12.125];
DELETE FROM shop.gauge WHERE name = $1 \bind ["oil"];

-- The lock of a background job.
BEGIN;
SELECT pg_try_advisory_xact_lock(-7000000000) FROM set_config('idle_in_transaction_session_timeout', '600000', true);
SHOW idle_in_transaction_session_timeout;
SET LOCAL idle_in_transaction_session_timeout = '600000';
ROLLBACK;
SHOW idle_in_transaction_session_timeout;

-- Retention.
SELECT ended FROM shop.repair WHERE ended IS NOT NULL ORDER BY ended DESC OFFSET $1 LIMIT 1 \bind [1];
BEGIN;
SELECT ended FROM shop.repair WHERE ended < $1 AND ended > $2 ORDER BY ended LIMIT 1 OFFSET $3 \bind [600, 0, 0];
DELETE FROM shop.repair WHERE ended < $1 AND ended > $2 AND ended <= $3 \bind [600, 0, 400];
COMMIT;
DELETE FROM shop.stage WHERE filed < $1
AND NOT EXISTS (SELECT 1 FROM shop.repair r WHERE r.id = stage.repair AND r.opened < $1) \bind [9000000000000];
VACUUM (INDEX_CLEANUP ON, TRUNCATE OFF, ANALYZE) "shop"."stage";

SELECT * FROM shop.repair ORDER BY id;
SELECT repair, "offset", tool, fault FROM shop.stage ORDER BY 1, 2;
SELECT repair, words, seen FROM shop.memo ORDER BY 1, 2;
