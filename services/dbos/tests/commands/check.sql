-- Tables with each kind of key and index.
CREATE FUNCTION bucket(n int4) RETURNS int4 LANGUAGE sql IMMUTABLE AS 'SELECT n % 10';
CREATE TABLE parent (id int4 PRIMARY KEY, code text UNIQUE, n int4, UNIQUE (id, n));
CREATE INDEX parent_by_bucket ON parent (bucket(n) DESC) WHERE n > 0;
CREATE TABLE child (
    name text PRIMARY KEY,
    parent int4 REFERENCES parent ON DELETE CASCADE,
    code text REFERENCES parent (code) ON DELETE CASCADE ON UPDATE CASCADE,
    tags jsonb
);
CREATE INDEX ON child USING gin (tags);
CREATE TABLE link (
    id int4, n int4,
    FOREIGN KEY (id, n) REFERENCES parent (id, n) MATCH FULL ON DELETE CASCADE
        DEFERRABLE INITIALLY DEFERRED
);
CREATE FUNCTION add_family(first int4, last int4) RETURNS void LANGUAGE sql AS $$
    INSERT INTO parent SELECT g, 'p' || g, g FROM generate_series(first, last) g;
    INSERT INTO child SELECT 'c' || g, g, 'p' || g, '[]' FROM generate_series(first, last) g;
    INSERT INTO link SELECT g, g FROM generate_series(first, last) g;
$$;
