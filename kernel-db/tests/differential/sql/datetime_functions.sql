-- Arithmetic and functions of dates, times and intervals.

SELECT date '2026-01-31' + 1, 1 + date '2026-01-31', date '2026-01-31' - 31, date '2026-03-01' - date '2024-02-28', date 'infinity' + 1;
SELECT date '2026-01-31' + interval '1 month', date '2026-01-31' - interval '1 hour', date '2026-01-31' + time '03:00', time '03:00' + date '2026-01-31', date '2026-01-31' + timetz '03:00+02';
SELECT time '23:00' + interval '1 day 2 hours', time '01:00' - interval '2 hours', time '01:00' - time '03:30', timetz '23:00+02' + interval '2 hours', time '01:00' * 2;
SELECT timestamp '2024-02-29 10:00' + interval '1 year', timestamp '2026-03-31' - interval '1 mon 1 day 1 s', timestamp '2026-03-31' - timestamp '2026-01-01 12:00', timestamp '2026-03-31' - date '2026-03-01';
SELECT timestamp '2026-01-01' + '1 day', timestamp '2026-01-03' - '2026-01-01', date '2026-01-03' - '2026-01-01', interval '1 day' * '2', interval '1 day' / 4, - interval '1 mon';
SELECT date '2026-01-01' + '1';
SELECT date '2026-01-01' + 1::bigint;
SELECT date '5874897-12-31' + 1;
SELECT date 'infinity' - date '2026-01-01';
SELECT timestamp 'infinity' - timestamp '2026-01-01';
SELECT timestamp '2026-01-01' + interval '300000 years';
SELECT timestamp '2026-01-01' + timestamp '2026-01-01';

CREATE FUNCTION field_of(unit text, kind int) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN CASE kind
        WHEN 1 THEN pg_catalog.extract(unit, date '2027-01-03')::text
        WHEN 2 THEN pg_catalog.extract(unit, time '13:45:06.5')::text
        WHEN 3 THEN pg_catalog.extract(unit, timetz '13:45:06.5-03:30')::text
        WHEN 4 THEN pg_catalog.extract(unit, timestamp '0101-12-31 13:45:06.5 BC')::text
        WHEN 5 THEN pg_catalog.extract(unit, timestamptz '2000-11-22 13:45:06.5+00')::text
        WHEN 6 THEN pg_catalog.extract(unit, interval '1234 years 5 mons -6 days 07:08:09.1')::text
        WHEN 7 THEN pg_catalog.extract(unit, timestamp '-infinity')::text
        WHEN 8 THEN date_part(unit, date '2027-01-03')::text
        WHEN 9 THEN date_part(unit, timestamptz '2000-11-22 13:45:06.5+00')::text
        WHEN 10 THEN date_trunc(unit, timestamp '2000-11-22 13:45:06.5678')::text
        WHEN 11 THEN date_trunc(unit, timestamptz '0101-11-22 13:45:06.5678+00 BC')::text
        ELSE date_trunc(unit, interval '1234 years 5 mons 6 days 07:08:09.1234')::text END;
EXCEPTION WHEN data_exception OR feature_not_supported THEN
    RETURN SQLSTATE;
END $$;
CREATE TABLE unit (name text PRIMARY KEY);
INSERT INTO unit SELECT unnest(ARRAY['microseconds', 'ms', 'Second', 'minute', 'hour', 'day', 'week', 'month', 'quarter', 'year', 'decade', 'century', 'millennium', 'timezone', 'timezone_hour', 'timezone_minute', 'epoch', 'julian', 'dow', 'isodow', 'doy', 'isoyear', 'fortnight']);
SELECT name, field_of(name, 1), field_of(name, 2), field_of(name, 3) FROM unit;
SELECT name, field_of(name, 4), field_of(name, 5), field_of(name, 6) FROM unit;
SELECT name, field_of(name, 7), field_of(name, 8), field_of(name, 9) FROM unit;
SELECT name, field_of(name, 10), field_of(name, 11), field_of(name, 12) FROM unit;
SELECT extract(year FROM date '2026-05-06'), extract(epoch FROM time '00:01'), extract('dow' FROM date '2026-05-06'), extract(isodow FROM NULL::date), date_trunc('month', date '2026-05-06');

SELECT date_bin('15 minutes', timestamp '2020-02-11 15:44:17', timestamp '2001-01-01 00:02:30'), date_bin('1 day', timestamptz '1999-02-11 15:44:17+00', timestamptz '2001-01-01 06:00+00');
SELECT date_bin('1 month', timestamp '2020-02-11', timestamp '2001-01-01');
SELECT date_bin('0', timestamp '2020-02-11', timestamp '2001-01-01');
SELECT age(timestamp '2001-04-10', timestamp '1957-06-13'), age(timestamp '1957-06-13', timestamp '2001-04-10 01:00'), age(date '2026-03-01', date '2026-01-31'), age(timestamp '2026-03-01', timestamp '2026-02-28 23:00'), age(current_date::timestamp);
SELECT i, justify_days(i), justify_hours(i), justify_interval(i) FROM (VALUES (interval '35 days 27 hours'), ('1 mon -1 hour'), ('-1 mon 35 days -50 hours'), ('-2 days 1 hour')) v (i);
SELECT isfinite(date 'infinity'), isfinite(timestamp '2026-01-01'), isfinite(timestamptz '-infinity'), isfinite(interval '1 day');
SELECT make_date(2026, 2, 28), make_date(-44, 3, 15), make_time(8, 15, 23.5), make_timestamp(2013, 7, 15, 8, 15, 23.5), make_interval(1, 2, 3, 4, 5, 6, 7.5);
SELECT make_timestamptz(2013, 7, 15, 8, 15, 23.5), make_timestamptz(2013, 7, 15, 8, 15, 23.5, 'America/New_York'), make_timestamptz(2013, 7, 15, 8, 15, 0, '+02'), make_timestamptz(2013, 7, 15, 8, 15, 0, 'PST');
SELECT make_date(2026, 2, 29);
SELECT make_time(24, 0, 1);

-- Explicit zones.
SELECT z, timestamptz '2026-07-01 12:00+00' AT TIME ZONE z, timestamp '2026-01-01 12:00' AT TIME ZONE z FROM unnest(ARRAY['UTC', 'europe/berlin', 'Asia/Kathmandu', 'EST', 'CET', 'EST5EDT', 'UTC+3', '+05:30', '-2', 'AAA3BBB', '<+04>-4']) z;
SELECT timestamptz '2026-07-01 12:00+00' AT TIME ZONE interval '-08:00', timetz '12:00+00' AT TIME ZONE 'Asia/Tokyo', timezone('Asia/Tokyo', date '2026-01-01'), timestamp 'infinity' AT TIME ZONE 'Asia/Tokyo';
SELECT timestamp '2026-01-01 12:00' AT TIME ZONE 'Asia/Tokyo' AT TIME ZONE 'America/Chicago';
SELECT now() AT TIME ZONE 'Mars/Olympus';
SELECT now() AT TIME ZONE interval '1 day';
SELECT date_trunc('day', timestamptz '2026-03-29 12:00+00', 'Europe/Berlin'), date_trunc('hour', timestamptz '2026-10-25 00:30+00', 'Europe/Berlin'), date_trunc('hour', timestamptz '2026-01-01 00:10+00', 'Asia/Kolkata');

-- Periods and series.
SELECT (date '2001-02-16', date '2001-12-21') OVERLAPS (date '2001-10-30', date '2002-10-30'), (date '2001-02-16', interval '100 days') OVERLAPS (date '2001-10-30', date '2002-10-30');
SELECT a, b, c, d, (a, b) OVERLAPS (c, d) FROM (VALUES (time '01:00'), ('02:00'), (NULL)) p (a), (VALUES (time '01:00'), ('03:00'), (NULL)) q (b), (VALUES (time '01:00'), ('02:00'), (NULL)) r (c), (VALUES (time '03:00'), (NULL)) s (d);
SELECT * FROM generate_series(timestamp '2026-01-31', timestamp '2026-04-30', interval '1 month');
SELECT d::date FROM generate_series(date '2026-01-03', date '2026-01-01', interval '-1 day') d;

-- Clocks.
SELECT pg_sleep(0), pg_sleep(-1), pg_sleep(NULL), pg_sleep_for('1 ms'), pg_sleep_until('2000-01-01');
CREATE FUNCTION timed() RETURNS bool LANGUAGE plpgsql AS $$
DECLARE start timestamptz := clock_timestamp();
BEGIN
    PERFORM pg_sleep(0.02);
    RETURN clock_timestamp() - start >= interval '20 ms' AND statement_timestamp() <= start AND now() <= start;
END $$;
SELECT timed();
