-- Text input and output of date, time, timetz, timestamp and timestamptz, and the casts among them.

CREATE FUNCTION read_as(t text, kind text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN CASE kind WHEN 'date' THEN t::date::text WHEN 'time' THEN t::time::text
        WHEN 'timetz' THEN t::timetz::text WHEN 'local' THEN t::timestamp::text
        ELSE t::timestamptz::text END;
EXCEPTION WHEN data_exception THEN
    RETURN SQLSTATE;
END $$;
CREATE FUNCTION all_forms(list text[]) RETURNS TABLE (t text, d text, c text, cz text, l text, z text) LANGUAGE sql AS $$
    SELECT t, read_as(t, 'date'), read_as(t, 'time'), read_as(t, 'timetz'), read_as(t, 'local'), read_as(t, 'zoned') FROM unnest(list) t
$$;
SELECT * FROM all_forms(ARRAY['2026-11-22', '2026-11-22 01:02', '2026-11-22T01:02:03.45Z', '2026-11-22 01:02:03+02', '2026-11-22 01:02:03-05:30', '2026-11-22 01:02:03 +0530']);
SELECT * FROM all_forms(ARRAY['January 8, 1999', '1/8/1999', '1/18/1999', '18/1/1999', '01/02/03', '1999-Jan-08', 'Jan-08-1999', '08-Jan-1999', '99-Jan-08', '08-Jan-99', 'Jan-08-99']);
SELECT * FROM all_forms(ARRAY['19990108', '990108', '1999.008', 'J2451187', 'J2451187.5', 'January 8, 99 BC', '8 January 1999', '1999.01.08', '1999/01/08']);
SELECT * FROM all_forms(ARRAY['Fri Jan 8 04:05:06 1999 PST', 'Friday, 08 Jan 1999 04:05:06 GMT', 'January 8 04:05:06 1999 America/New_York', '19990108T040506', '19990108 040506+02', '19990108T040506-08']);
SELECT * FROM all_forms(ARRAY['04:05:06.789', '04:05', '040506', '0405', '04:05 AM', '04:05 PM', '12:00 AM', '12:30 pm', '13:00 pm', '04:05:06-8', '040506-08', '04:05:06 PST', 'allballs', 'T04:05']);
SELECT * FROM all_forms(ARRAY['24:00', '24:00:01', '23:59:60', '23:60', '05:06.5', '04:05:06 Europe/Berlin', '04:05:06 Etc/GMT+3', '2003-04-12 04:05:06 America/New_York']);
SELECT * FROM all_forms(ARRAY['epoch', 'infinity', '-infinity', ' Infinity ', '', 'foo', '2026-02-30', '2026-13-01', '0000-01-01', '2026-01', '2026-01-01 x', '2026-01-01 25:00', '2026-01-01 24:00']);
SELECT * FROM all_forms(ARRAY['2026-01-01 00:00+16', '2026-01-01 00:00+15:59:59', '2026-01-01 00:00 Mars/Olympus', '2026-01-01 00:00 UTC+3', '2026-01-01 00:00 Japan', '2026-01-01 00:00 cest', '2026-01-01 00:00 +1 +2']);
SELECT * FROM all_forms(ARRAY['0044-03-15 BC', '0044-03-15 12:00+01 BC', '4714-11-24 BC', '4714-11-23 BC', '12345-06-07', '999999-01-01', '5874897-12-31', '5874898-01-01', '99999999999-01-01']);
SELECT * FROM all_forms(ARRAY['2026-01-01 00:00:00.0000005', '2026-01-01 23:59:59.9999996', '1969-12-31 23:59:59.999999', '2024-02-29 1:2:3', '1900-02-29', '2026-1-2', '2026-01-01 é']);
-- A skipped and a repeated local time, local mean time, and a year beyond the zone rules.
SELECT * FROM all_forms(ARRAY['2026-03-29 02:30 Europe/Berlin', '2026-10-25 02:30 Europe/Berlin', '1800-01-01 00:00 Europe/Berlin', '20000-07-01 00:00 Europe/Berlin']);
SELECT date '2026-01-02', time '03:04', timestamp '2026-01-02 03:04', timestamptz '2026-01-02 03:04', time with time zone '03:04+02', timestamp without time zone '2026-01-02 03:04+09';
SELECT 'today'::date = current_date, 'tomorrow'::date - 'yesterday'::date, 'now'::timestamp = localtimestamp, 'now'::time = localtime, 'today 10:00'::timestamp - current_date;
SELECT '2026-02-30'::date;
SELECT timestamptz '2026-07-01 12:00 EST DST', interval 'P0001-02-03T04:05:06';

-- Casts and precision.
SELECT t::date, t::time, t::timestamptz, t::date::timestamp, t::date::timestamptz, t::timestamptz::timetz, t::time::interval, t::time::timetz FROM (VALUES (timestamp '1969-12-31 23:59:59.5')) v (t);
SELECT 'infinity'::timestamp::date, '-infinity'::date::timestamptz, 'infinity'::timestamp::time, interval '25:30'::time, interval '-1 hour'::time, timetz '01:00+05'::time;
SELECT date '999999-01-01'::timestamp;
SELECT time '01:00'::date;
SELECT date '2026-01-01'::int;
SELECT '2026-01-01 00:00:00.555'::timestamp(2), '1999-01-01 00:00:00.5'::timestamp(0), '2026-01-01 00:00:00.5'::timestamptz(0), '23:59:59.9'::time(0), '01:00:00.25+01'::timetz(1);
SELECT pg_typeof(current_date), pg_typeof(current_time), pg_typeof(localtime), pg_typeof(localtimestamp), pg_typeof(current_timestamp(3)), extract(microseconds FROM localtimestamp(0))::int % 1000000;

-- Columns, keys and comparison across types.
CREATE TABLE event (day date, at time, stamp timestamp(3), zoned timetz, span interval, PRIMARY KEY (day, at));
CREATE INDEX ON event (stamp);
INSERT INTO event VALUES ('2026-01-02', '10:00', '2026-01-02 10:00:00.1236', '10:00+01', '1 day'), ('1960-05-05', '00:00', '1960-05-05', '09:30+00', '25 hours'), ('infinity', '24:00', '-infinity', NULL, NULL);
SELECT * FROM event ORDER BY day;
SELECT day FROM event WHERE day = '2026-01-02' AND at >= '10:00';
SELECT day FROM event WHERE day < timestamp '2026-01-02 00:00:01' AND stamp > date '1960-05-04' AND stamp < timestamptz '2030-01-01' ORDER BY 1;
SELECT day FROM event WHERE day = timestamp '2026-01-02 00:00:01';
SELECT min(day), max(day), min(at), max(stamp), max(zoned), min(span), sum(span), avg(span), sum(at), avg(at) FROM event;
SELECT date '2026-01-01' = timestamp '2026-01-01', date '2026-01-01' < now() + interval '100 years', timetz '10:00+01' = timetz '09:00+00', greatest(date '2026-01-01', timestamp '2025-01-01');
SELECT date '2026-01-01' = time '01:00';
SELECT ARRAY[date '2026-01-01', NULL], '{2026-01-01 10:00,infinity}'::timestamp[], ROW(time '01:00', timestamp '2026-01-01');
