-- Writes 128 KiB that do not compress, even during a shortage.
CREATE TABLE IF NOT EXISTS waste (k int4 PRIMARY KEY, v bytea);
INSERT INTO waste VALUES (0, '') ON CONFLICT DO NOTHING;
CREATE OR REPLACE FUNCTION waste_space() RETURNS void LANGUAGE sql
SET dbos_provenance.essential = 'on' AS $$
    UPDATE waste SET v = (SELECT decode(string_agg(md5(random()::text), ''), 'hex')
                          FROM generate_series(1, 8192))
    WHERE k = 0
$$;
