-- bytea_output applies to results and casts, but not to index keys.
CREATE TABLE blobs (k int PRIMARY KEY, b bytea);
CREATE UNIQUE INDEX ON blobs (md5(b::text));
INSERT INTO blobs VALUES (1, '\x001f20275c7e7fff'), (2, ''), (3, NULL);
PREPARE blob AS SELECT b, b::text, ARRAY[b], ROW(b), to_json(b) FROM blobs ORDER BY k;
EXECUTE blob;
SET bytea_output TO 'ESCAPE';
SHOW bytea_output;
SELECT '\x41'::bytea::text;
EXECUTE blob;
SELECT b FROM blobs WHERE k = 1;
SELECT k FROM blobs WHERE b::text = '';
COPY (SELECT * FROM blobs ORDER BY k) TO STDOUT;
DELETE FROM blobs WHERE k = 2 RETURNING b;
RESET bytea_output;
INSERT INTO blobs VALUES (4, '');
EXECUTE blob;
DROP TABLE blobs;
