-- Functions of PostgreSQL that the questions use, and that DuckDB lacks.
CREATE MACRO date_bin(width, moment, origin) AS
    time_bucket(width::interval, moment::timestamp, origin::timestamp)::timestamptz;
CREATE MACRO to_char(moment, pattern) AS
    strftime(moment, CASE pattern WHEN 'HH24:MI' THEN '%H:%M' END);
CREATE MACRO in_units(bytes, bits) AS (bytes + (1::hugeint << (bits - 1))) >> bits;
CREATE MACRO pg_size_pretty(bytes) AS
    CASE WHEN bytes < 10240 THEN bytes || ' bytes'
         WHEN in_units(bytes, 10) < 10240 THEN in_units(bytes, 10) || ' kB'
         WHEN in_units(bytes, 20) < 10240 THEN in_units(bytes, 20) || ' MB'
         WHEN in_units(bytes, 30) < 10240 THEN in_units(bytes, 30) || ' GB'
         ELSE in_units(bytes, 40) || ' TB' END;
