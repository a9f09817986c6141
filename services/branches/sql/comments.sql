-- The comments on the public objects of branches. The manual's tables of columns show this text.

COMMENT ON SCHEMA dbos_branch IS
    'What a branch has changed, and the record of merges. Objects without a comment are internal.';

COMMENT ON TABLE dbos_branch.merge IS
    'One row per merge of the last 90 days, without those by which atomic jobs and consumers commit.';
COMMENT ON COLUMN dbos_branch.merge.home IS 'Always 0. It keeps the rows in one partition.';
COMMENT ON COLUMN dbos_branch.merge.began_at IS 'When the merge began.';
COMMENT ON COLUMN dbos_branch.merge.name IS 'The branch.';
COMMENT ON COLUMN dbos_branch.merge.transaction_id IS
    'That of the merge''s provenance events, or 0 without any.';
COMMENT ON COLUMN dbos_branch.merge.objects IS 'Up to 100 schema objects that it has changed.';
COMMENT ON COLUMN dbos_branch.merge.owner IS
    'The oid of the branch''s owner. The row is visible to that role, to its members and to `pg_monitor`.';

-- Functions.
COMMENT ON FUNCTION dbos_branch.tables(text) IS
    'Counts the rows that a branch has inserted, updated and deleted in each table.';
COMMENT ON FUNCTION dbos_branch.files(text) IS 'Lists the files that a branch has changed.';
COMMENT ON FUNCTION dbos_branch.effects(text) IS
    'Lists the messages, requests about jobs and notifications that wait for a branch''s merge.';
COMMENT ON FUNCTION dbos_branch.conflicts(text) IS
    'Lists what both a branch and the trunk have changed. It takes no lock.';
COMMENT ON FUNCTION dbos_branch.changed_inputs(text) IS
    'Lists what the task of a review has read and the trunk has changed since.';
