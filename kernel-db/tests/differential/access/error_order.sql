-- A domain's error comes before that of a policy or of NOT NULL.
CREATE ROLE orderly;
CREATE DOMAIN small int CHECK (VALUE < 10);
CREATE TABLE ordered (k int PRIMARY KEY, n int NOT NULL, v small);
CREATE POLICY own ON ordered USING (k > 0);
ALTER TABLE ordered ENABLE ROW LEVEL SECURITY;
GRANT ALL ON ordered TO orderly;
SET ROLE orderly;
INSERT INTO ordered VALUES (-1, 1, 10);
INSERT INTO ordered VALUES (1, NULL, 10);
INSERT INTO ordered VALUES (1, 1, 1);
UPDATE ordered SET n = NULL, v = 10 WHERE k = 1;
RESET ROLE;
DROP TABLE ordered;
DROP DOMAIN small;
DROP ROLE orderly;

-- A deferred check fails only the last statement, also after dynamic SQL.
CREATE TABLE linked (k int PRIMARY KEY, p int REFERENCES linked DEFERRABLE INITIALLY DEFERRED);
\startpipeline
DO $$ BEGIN EXECUTE 'INSERT INTO linked VALUES (1, 2)'; END $$;
SELECT 1;
\endpipeline
DROP TABLE linked;
