-- to_char, to_date and to_timestamp.

CREATE TABLE moment (t timestamp PRIMARY KEY);
INSERT INTO moment VALUES ('2026-01-04 00:05:06.789012'), ('1999-09-22 13:45:00'), ('0044-03-11 12:00 BC'), ('infinity');
SELECT to_char(t, 'YYYY-MM-DD HH24:MI:SS.US MS FF1 FF4 HH12 HH AM pm A.M. SSSS') FROM moment;
SELECT to_char(t, 'Month MONTH month Mon MON Day DAY dy Dy|FMMonth FMDay TMMonth FMDD FMHH12 RM rm FMRM') FROM moment;
SELECT to_char(t, 'Y,YYY YYY YY Y IYYY IYY IW ID IDDD DDD D W WW CC J Q BC b.c. FMYYYY') FROM moment;
SELECT to_char(t, 'DDth DDTH FMDDth "quoted YYYY \" x" \"YY\" é yyyy-mm-dd"T"hh24 TZ OF') FROM moment;
SELECT to_char(timestamptz '2026-01-04 10:00+00', 'TZ tz OF TZH:TZM'), to_char(date '2026-01-04', 'Dy DD'), to_char(time '13:04', 'HH12:MI am'), to_char(now(), ''), to_char(NULL::date, 'YYYY');
SELECT to_char(i, 'YYYY MM DD HH24:MI:SS.MS HH12 DDD SSSS') FROM (VALUES (interval '1 year 2 mons 3 days 50:06:07.8'), ('-3 days -01:02:03'), ('0')) v (i);
SELECT to_char(interval '1 day', 'Month');

CREATE FUNCTION read_by(t text, template text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN to_timestamp(t, template) || ' ' || to_date(t, template);
EXCEPTION WHEN data_exception THEN
    RETURN SQLSTATE;
END $$;
SELECT t, read_by(t, f) FROM (VALUES ('05 Dec 2000', 'DD Mon YYYY'), ('2000-12-05 13:14:15.67', 'YYYY-MM-DD HH24:MI:SS.MS'), ('20001205', 'YYYYMMDD'), ('2000/1/5', 'YYYY-MM-DD'), ('  2000   JUNE', 'YYYY MONTH'), ('5th May 99', 'DDth Month YY'), ('2000-12', 'YYYY-MM-DD HH24')) v (t, f);
SELECT t, read_by(t, f) FROM (VALUES ('2026-01-02T03:04:05Z', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), ('2026-01-02 03:04 -05:30', 'YYYY-MM-DD HH24:MI TZH:TZM'), ('2026 -10', 'YYYY TZH'), ('12:30 AM 2026', 'HH:MI AM YYYY'), ('1:30 p.m. 2026', 'HH12:MI a.m. YYYY'), ('2026 1.123456', 'YYYY SS.FF2'), ('2026 3661', 'YYYY SSSS')) v (t, f);
SELECT t, read_by(t, f) FROM (VALUES ('2006-42-4', 'IYYY-IW-ID'), ('2006 291', 'IYYY IDDD'), ('2024 366', 'YYYY DDD'), ('2026 10', 'YYYY WW'), ('2451187', 'J'), ('44 BC', 'YYYY BC'), ('21 05', 'CC YY'), ('2,026 XI', 'Y,YYY RM'), ('Monday 2026', 'Day YYYY'), ('', 'YYYY')) v (t, f);
SELECT t, read_by(t, f) FROM (VALUES ('2026-02-30', 'YYYY-MM-DD'), ('2026-13-01', 'YYYY-MM-DD'), ('2026 366', 'YYYY DDD'), ('abc', 'YYYY'), ('2026 Foo', 'YYYY Mon'), ('13', 'HH12'), ('25', 'HH24'), ('2026 1', 'IYYY MM'), ('1 2', 'MM MM'), ('202', 'YYYYMM'), ('99999999999', 'YYYY'), ('10', 'DDD'), ('2000  JUN', 'FXYYYY MON')) v (t, f);
SELECT to_timestamp('2026 UTC', 'YYYY TZ');

CREATE TABLE amount (n numeric PRIMARY KEY);
INSERT INTO amount VALUES (0), (0.1), (-0.1), (12), (-485.678), (1234.5), (1000000);
SELECT n, to_char(n, '9999'), to_char(n, '0000'), to_char(n, '9,999.99'), to_char(n, '9G990D00'), to_char(n, '99099.9') FROM amount;
SELECT n, to_char(n, 'FM9999'), to_char(n, 'FM0000'), to_char(n, 'FM9,999.99'), to_char(n, 'FM999,990.00'), to_char(n, 'FM9999.09') FROM amount;
SELECT n, to_char(n, 'S9999'), to_char(n, '9999S'), to_char(n, '9999MI'), to_char(n, 'MI9999'), to_char(n, 'SG9999'), to_char(n, '9999PR'), to_char(n, 'FM9999MI'), to_char(n, 'PL9999') FROM amount;
SELECT n, to_char(n, '9999th'), to_char(n, '"Total:" 9999.9%'), to_char(n, 'L9999'), to_char(n, '$9999.99'), to_char(n, '.99') FROM amount;
SELECT to_char(7, 'FM00'), to_char(7::bigint, '9.99'), to_char(1.005::float8, '9.99'), to_char(2.5::float8, '9'), to_char(1.5::real, '0.000'), to_char(1, '');
SELECT to_char(1, '9.9.9');
SELECT to_char(1234, '9.9EEEE');
