-- The session's zone and styles. Each statement sets them for itself, in a function.

CREATE FUNCTION seen_from(zone text) RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE t timestamptz := '2026-03-28 23:30+00';
BEGIN
    PERFORM set_config('TimeZone', zone, true);
    RETURN ARRAY[current_setting('TimeZone'), t::text, t::date::text, t::timestamp::text, t::timetz::text,
        (t + interval '1 day')::text, (t + interval '24 hours')::text, (t - interval '6 months')::text,
        date_trunc('day', t)::text, extract(hour FROM t)::text, extract(timezone FROM t)::text,
        to_char(t, 'HH24 TZ OF'), to_json(t)::text, ARRAY[t]::text, 'at ' || t,
        extract(epoch FROM ('2026-07-01 ' || left(zone, 0))::timestamptz)::text,
        extract(epoch FROM (t::date + 100)::timestamptz)::text, (t > t::date)::text,
        to_timestamp('2026', 'YYYY')::text, age(t, t - interval '800 hours')::text];
END $$;
SELECT seen_from('utc');
SELECT seen_from('europe/berlin');
SELECT seen_from('America/St_Johns');
SELECT seen_from('GMT-05:30');
SELECT seen_from('-7');
SELECT seen_from('5.5');
SELECT seen_from('Mars/Olympus');
CREATE FUNCTION styled(setting text, style text, d text, i interval) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config(setting, style, true);
    RETURN current_setting(setting) || ' ' || d::date || ' ' || i;
END $$;
SELECT styled('DateStyle', 'iso, dmy', '01/02/03', '1 day');
SELECT styled('DateStyle', 'YMD', '01/02/03', '1 day');
SELECT styled('DateStyle', 'nonsense', '01/02/03', '1 day');
SELECT styled('IntervalStyle', 'ISO_8601', '01/02/03', i) FROM (VALUES (interval '0'), ('1 year 2 mons -3 days 04:05:06.5'), ('-0.5 s'), ('1 hour')) v (i);
-- An abbreviation whose offset has changed means its last offset, also where the zone had another name.
SELECT (t || ' MSK')::timestamptz AT TIME ZONE 'UTC', t::timestamp AT TIME ZONE 'MSK' AT TIME ZONE 'UTC', (t || ' UTC')::timestamptz AT TIME ZONE 'MSK', (t || ' MSK')::timetz FROM unnest(ARRAY['1900-01-01 12:00', '1991-12-01 12:00', '2010-07-01 12:00', '2011-03-27 01:59', '2011-03-27 02:30', '2011-03-27 03:00', '2014-10-26 00:59', '2014-10-26 01:30', '2030-07-01 12:00']) t;
SELECT make_timestamptz(2010, 7, 1, 12, 0, 0, 'MSK') AT TIME ZONE 'UTC', date_trunc('day', timestamptz '2010-07-01 12:00+00', 'MSK') AT TIME ZONE 'UTC';
SELECT '2011-03-27 02:30 YEKT'::timestamptz AT TIME ZONE 'UTC', '2010-01-01 12:00 CLT'::timestamptz AT TIME ZONE 'UTC';
