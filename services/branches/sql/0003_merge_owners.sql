-- A merge names its branch and objects of any database, so only the branch's owner sees it. An
-- earlier merge has no owner.
ALTER TABLE dbos_branch.merge ADD COLUMN IF NOT EXISTS owner oid;
ALTER TABLE dbos_branch.merge ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON dbos_branch.merge;
CREATE POLICY reads ON dbos_branch.merge FOR SELECT
    USING (pg_has_role(owner, 'MEMBER') OR pg_has_role('pg_monitor', 'USAGE'));
