-- Elements and fields are assigned through a view.
CREATE TYPE pair AS (a int, b text);
CREATE TABLE t (id int PRIMARY KEY, labels text[], grid int[], p pair, n int);
INSERT INTO t VALUES (1, '{a,b}', '{{1,2},{3,4}}', (1, 'x'), 2), (2, '{c}', NULL, NULL, 1);
CREATE VIEW v AS SELECT id, labels AS tags, grid, p AS q, n - 1 AS before, n AS m FROM t WHERE id = 1;
CREATE VIEW w AS SELECT id, tags AS names, q, m FROM v;
UPDATE v SET tags[1] = 'z';
UPDATE v SET tags[m] = tags[before] || m, tags[3] = NULL, grid[before][m] = 9 RETURNING tags, grid;
UPDATE w x SET names[(SELECT x.m + 2)] = o.labels[1] FROM t o WHERE o.id = 2 RETURNING names;
UPDATE v SET tags[3] = v.tags[1] WHERE v.grid[1][1] = 1 RETURNING v.tags[3];
UPDATE w SET q.b = names[1], q.a = m RETURNING q;
UPDATE v SET tags[n] = 'z';
UPDATE v SET m[1] = 1;
UPDATE v SET tags[1] = 'y', tags = '{}';
UPDATE v SET tags[1] = DEFAULT;
UPDATE t SET labels[1] = DEFAULT;
UPDATE v SET q.a = DEFAULT;
UPDATE v SET (tags, m) = (SELECT ARRAY[before::text], m + 1) RETURNING tags, m;
UPDATE v SET (tags, m) = ROW(ARRAY['r'], DEFAULT) RETURNING tags, m;
-- differs: not built: assigning to a slice
UPDATE v SET tags[1:2] = '{k,l}';
-- differs: not built: an element in the columns of INSERT
INSERT INTO v (id, tags[1]) VALUES (3, 'i');
-- differs: not built: a field in the columns of INSERT
INSERT INTO v (id, q.a) VALUES (4, 1);
