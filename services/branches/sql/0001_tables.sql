-- The tables of the branch service. docs/internals/branches.md describes the design.

CREATE SCHEMA IF NOT EXISTS dbos_branch;
GRANT USAGE ON SCHEMA dbos_branch TO PUBLIC;

-- The calls of the message service that wait for the merge. Only a branch has rows here. The merge
-- makes each call with the rights of the role that inserted its row.
CREATE TABLE IF NOT EXISTS dbos_branch.effect (
    home      text    NOT NULL,  -- a queue's shard, the home of a topic, or a mailbox
    position  int8    NOT NULL,  -- the order within the home; concurrent calls may share one
    id        text    NOT NULL DEFAULT gen_random_uuid()::text,  -- or the receipt
    action    text    NOT NULL,  -- send, publish, acknowledge, reply or mail
    target    text    NOT NULL,
    payloads  bytea[],
    arguments jsonb,
    sender    text    NOT NULL DEFAULT current_user,
    PRIMARY KEY (home, position, id)
);

-- The owner of a branch must not read what a SECURITY DEFINER function has sent.
ALTER TABLE dbos_branch.effect ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON dbos_branch.effect;
DROP POLICY IF EXISTS inserts ON dbos_branch.effect;
CREATE POLICY reads ON dbos_branch.effect FOR SELECT
    USING (pg_has_role(to_regrole(quote_ident(sender))::oid, 'USAGE'));
CREATE POLICY inserts ON dbos_branch.effect FOR INSERT WITH CHECK (sender = current_user);
GRANT SELECT, INSERT ON dbos_branch.effect TO PUBLIC;

CREATE OR REPLACE FUNCTION dbos_branch.refuse_on_trunk() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'only a branch has pending effects' USING ERRCODE = '55000';
END
$$;
CREATE OR REPLACE TRIGGER only_in_branch BEFORE INSERT ON dbos_branch.effect FOR EACH ROW
    WHEN (coalesce(current_setting('dbos.branch', true), '') = '')
    EXECUTE FUNCTION dbos_branch.refuse_on_trunk();

-- The trees in which a merge has left deleted files for dbos_branch.free_files.
CREATE TABLE IF NOT EXISTS dbos_branch.uncollected (
    home      int8 NOT NULL,
    user_name text NOT NULL,
    PRIMARY KEY (home, user_name)
);
