SET client_min_messages = warning;
CREATE SCHEMA IF NOT EXISTS dbos_cluster;

-- One row per join token. Only the token's role can read the row, and only the token decrypts it.
CREATE TABLE IF NOT EXISTS dbos_cluster.invitation (
    role_name text PRIMARY KEY,
    expires_at timestamptz NOT NULL,
    sealed bytea NOT NULL
);
ALTER TABLE dbos_cluster.invitation ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS own ON dbos_cluster.invitation;
CREATE POLICY own ON dbos_cluster.invitation FOR SELECT
    USING (role_name = current_user::text AND expires_at > now());
GRANT USAGE ON SCHEMA dbos_cluster TO PUBLIC;
GRANT SELECT ON dbos_cluster.invitation TO PUBLIC;

-- The node ids that joins have taken, so that two machines never get the same one.
CREATE TABLE IF NOT EXISTS dbos_cluster.machine (
    node_id int4 PRIMARY KEY,
    host text NOT NULL
);

-- A backup leaves out the rows of these tables, and a restore drops them from the new cluster. Until
-- all nodes can store the option, they know the tables by their names.
DO $$
BEGIN
    ALTER TABLE dbos_cluster.invitation SET (dbos.cluster_local = true);
    ALTER TABLE dbos_cluster.machine SET (dbos.cluster_local = true);
EXCEPTION WHEN object_not_in_prerequisite_state OR invalid_parameter_value THEN
    NULL;
END $$;
