-- A star in VALUES stands for the columns.
CREATE TABLE pt (x int, y int);
INSERT INTO pt VALUES (1, 2);
SELECT v.* FROM pt p, LATERAL (VALUES (p.*)) v;
SELECT v.* FROM pt p, LATERAL (VALUES (0, p.*), (p.*, 3), (7, 8, 9)) v ORDER BY 1;
SELECT v.* FROM pt p, LATERAL (VALUES (p.*), (1)) v;
SELECT (VALUES (g.*)) FROM generate_series(1, 2) g ORDER BY 1;
SELECT (1, 2) IN (VALUES (pt.*)) FROM pt;
-- differs: not built: a star in VALUES over two columns of one name
SELECT v.* FROM (SELECT 1 AS a, 2 AS a) p, LATERAL (VALUES (p.*)) v;
CREATE VIEW spread AS SELECT v.* FROM pt p, LATERAL (VALUES (p.*) UNION ALL VALUES (3, 4)) v;
CREATE VIEW plain AS SELECT x, y FROM pt;
DO $$ DECLARE r pt := (5, 6); BEGIN INSERT INTO plain VALUES (r.*), (7, 8); END $$;
ALTER TABLE pt ADD COLUMN z int;
ALTER TABLE pt RENAME x TO first;
SELECT * FROM spread ORDER BY 1;
