-- Changes nothing if the role is as it should be, because each change is a schema change.
DO $$
BEGIN
    IF to_regrole('dbos_cluster_worker') IS NULL THEN
        CREATE ROLE dbos_cluster_worker LOGIN IN ROLE dbos_worker;
    ELSIF NOT pg_has_role('dbos_cluster_worker', 'dbos_worker', 'MEMBER') THEN
        GRANT dbos_worker TO dbos_cluster_worker;
    END IF;
END
$$
