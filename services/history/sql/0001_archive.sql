-- The schema of the history service.

CREATE SCHEMA IF NOT EXISTS history;
GRANT USAGE ON SCHEMA history TO PUBLIC;

-- Where this database's archive is. The manifest in that directory lists the files and the positions,
-- because a rollback or a restore must not change them.
CREATE TABLE IF NOT EXISTS history.archive (
    id        int4 PRIMARY KEY CHECK (id = 0),
    directory text NOT NULL
);

-- No policy allows writes, so that pg_write_all_data cannot choose which files the service opens.
ALTER TABLE history.archive ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON history.archive;
CREATE POLICY readers ON history.archive FOR SELECT USING (true);
GRANT SELECT ON history.archive TO PUBLIC;
