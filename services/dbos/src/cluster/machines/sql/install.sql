CREATE SCHEMA dbos_cluster;

-- One row per join token. Only the token's role can read the row, and only the token decrypts it.
CREATE TABLE dbos_cluster.invitation (
    role_name text PRIMARY KEY,
    expires_at timestamptz NOT NULL,
    sealed bytea NOT NULL
);
ALTER TABLE dbos_cluster.invitation ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON dbos_cluster.invitation FOR SELECT
    USING (role_name = current_user::text AND expires_at > now());
GRANT USAGE ON SCHEMA dbos_cluster TO PUBLIC;
GRANT SELECT ON dbos_cluster.invitation TO PUBLIC;

-- Every node id that a join has taken. Rows stay, because an id is never used twice.
CREATE TABLE dbos_cluster.machine (
    node_id int4 PRIMARY KEY,
    host text NOT NULL
);
