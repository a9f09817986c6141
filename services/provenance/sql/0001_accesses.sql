-- The schema and its one table. The views on accesses are loaded with their functions, in accesses.sql.

CREATE SCHEMA IF NOT EXISTS provenance;
GRANT USAGE ON SCHEMA provenance TO PUBLIC;

-- Who may use which data. An administrator fills it for provenance.check_rights.
CREATE TABLE IF NOT EXISTS provenance.data_right (
    holder text NOT NULL,
    object text NOT NULL,  -- a file, message or row, or all of a `table:NAME` or `queue:NAME`
    PRIMARY KEY (holder, object)
);
