-- What the archive's questions read from the kernel. All jobs have expired, and only events name files.
CREATE SCHEMA sched;
CREATE TABLE sched.job (LIKE jobs);
CREATE TABLE sched.attempt (LIKE attempts);
CREATE TABLE sched.running (LIKE attempts);
CREATE TABLE sched.worker AS SELECT 0 AS pool, n AS worker_id, 'h' || n AS host FROM generate_series(0, 99) n;
CREATE TABLE account (id int4 PRIMARY KEY, amount int4);

CREATE SCHEMA provenance;
CREATE TABLE provenance.data_right (holder text, object text, PRIMARY KEY (holder, object));
INSERT INTO provenance.data_right SELECT 'press', 'file:lab:/data/' || n FROM generate_series(0, 1000, 2) n;

CREATE FUNCTION provenance.file_node(user_name text, parent text, name text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT 'file:' || user_name || ':' || CASE WHEN parent = '/' THEN '' ELSE parent END || '/' || name
$$;

CREATE TABLE directory (inode text, user_name text, parent text, name text, is_alias bool);
CREATE FUNCTION provenance.live_files() RETURNS SETOF directory LANGUAGE sql STABLE AS 'SELECT * FROM directory';
CREATE FUNCTION provenance.accepts_partial() RETURNS bool LANGUAGE sql AS 'SELECT true';

-- No event waits.
CREATE SCHEMA dbos;
CREATE TABLE dbos.provenance_partitions (partition_id int4, last_position int8);
CREATE TABLE dbos.provenance_consumers (consumer text, partition_id int4, position int8);
