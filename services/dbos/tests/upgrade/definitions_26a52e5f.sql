-- Definitions whose literals release 26a52e5f read under each session's settings. Its archive has
-- them in the database `zoned`, whose TimeZone is Asia/Tokyo.
CREATE TABLE visit (id int4 PRIMARY KEY, at timestamptz DEFAULT '2024-01-01 09:00');
INSERT INTO visit VALUES (1, '2023-12-31 23:00+00'), (2, '2024-01-01 01:00+00');
CREATE VIEW late_visit AS SELECT id FROM visit WHERE at >= '2024-01-01 09:00';
ALTER TABLE visit ENABLE ROW LEVEL SECURITY;
CREATE POLICY late ON visit USING (at >= '2024-01-01 09:00');
GRANT SELECT ON visit TO ann;

-- Neither can be given one meaning.
CREATE VIEW past_visit AS SELECT id FROM visit WHERE at < 'today';
CREATE INDEX visit_digest ON visit (md5(ROW(at)::text));

-- That release typed these expressions otherwise than PostgreSQL.
CREATE TABLE mixed (id int4 PRIMARY KEY, v varchar(20), f real, c char(4), d date, ts timestamp);
INSERT INTO mixed VALUES (1, 'v', 0.5, 'ab', '2024-01-01', '2024-01-05');
CREATE VIEW retyped AS
    SELECT CASE WHEN id = 1 THEN upper(v) ELSE v END AS a, nullif(f, 0) AS b, nullif(d, ts) AS c FROM mixed;
CREATE MATERIALIZED VIEW retyped_copy AS
    SELECT CASE WHEN id = 1 THEN upper(v) ELSE v END AS a, nullif(f, 0) AS b, nullif(d, ts) AS c FROM mixed;
CREATE FUNCTION retyped_rows() RETURNS TABLE (a text) LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY SELECT CASE WHEN id = 1 THEN upper(v) ELSE v END FROM mixed;
END $$;
CREATE INDEX mixed_day ON mixed (nullif(d, ts));
CREATE INDEX mixed_end ON mixed ((c ~ 'b$'));
